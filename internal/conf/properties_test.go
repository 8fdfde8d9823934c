package conf

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/simplifiedchinese"
)

// Files as editors save them: comments may be in any code page, values in one that is certain.
func TestPropertiesInOtherEncodings(t *testing.T) {
	gbk := func(text string) []byte {
		encoded, err := simplifiedchinese.GBK.NewEncoder().String(text)
		if err != nil {
			t.Fatal(err)
		}
		return []byte(encoded)
	}
	latin1 := func(text string) []byte {
		encoded, err := charmap.ISO8859_1.NewEncoder().String(text)
		if err != nil {
			t.Fatal(err)
		}
		return []byte(encoded)
	}
	wide := func(order binary.AppendByteOrder, text string) (data []byte) {
		for _, unit := range utf16.Encode([]rune(text)) {
			data = order.AppendUint16(data, unit)
		}
		return data
	}
	const refused = "f:2: " + NotUTF8
	for name, c := range map[string]struct {
		data []byte
		want string // the value of a, or the error
	}{
		"GBK comment":                 {gbk("# 主节点\n! 端口\na=1"), "1"},
		"Latin-1 comment after value": {latin1("a=1\n # für alle\n"), "1"},
		"GBK value":                   {gbk("# 主\na=/数据"), refused},
		"GBK value, declared":         {gbk("# -*- coding: gbk -*- 主\na=/数据"), "/数据"},
		"declared in the second line": {gbk("# 主节点\n# vim: set fileencoding=cp936 :\na=/数据"), "/数据"},
		"Latin-1 value":               {latin1("#\na=/für"), refused},
		"Latin-1 value, declared":     {latin1("# coding: latin-1\na=/für"), "/für"},
		"windows-1252, declared":      {latin1("# charset=windows-1252\r\na=/für"), "/für"},
		"declared wrongly":            {latin1("# coding: utf-8\na=/für"), refused},
		"declared, unknown":           {latin1("# coding: klingon\na=/für"), refused},
		"declared in a value":         {latin1("coding=latin1\na=/für"), refused},
		"saved as UTF-8 since":        {[]byte("# coding: gbk\na=/数据"), "/数据"},
		"UTF-16, little endian":       {wide(binary.LittleEndian, "\uFEFF# 主\na=/数据"), "/数据"},
		"UTF-16, big endian":          {wide(binary.BigEndian, "\uFEFFa=/数据"), "/数据"},
		"UTF-16 without a mark":       {wide(binary.LittleEndian, "a=/数据"), "/数据"},
		"UTF-8 with a mark":           {[]byte("\uFEFFa=1"), "1"},
		"no-break spaces":             {[]byte("\u00A0a\u00A0=\u00A01\u00A0"), "1"},
	} {
		pairs, err := ParseProperties("f", c.data)
		got := ""
		for _, p := range pairs {
			if p.Key == "a" {
				got = p.Value
			}
		}
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestDecodeTextLeavesOthersAlone(t *testing.T) {
	for _, text := range []string{"", "a", "\x00", "\x00\x00", "\xff", "ab\x00", "\xe9\n", strings.Repeat("\n", 3) + "\xe9"} {
		if got := DecodeText([]byte(text)); got != text {
			t.Errorf("%q became %q", text, got)
		}
	}
}
