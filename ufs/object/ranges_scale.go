package object

import (
	"math/big"
	"slices"
)

const (
	positionsUsed = 48 // of a key, from the first one in which the sample differs
	rareSymbol    = 8  // a symbol that is so many times rarer than the commonest of its position is ignored
	donors        = 3  // cycling positions that may lend their alphabet to those before them
)

// scale maps keys to numbers, so that equal differences hold about equally many keys. A key is read as a number in mixed radix, whose
// digits are the symbols that a sample has shown in each position: decimal, hexadecimal, the fields of a date, or any script.
//
// The leading positions of a sorted sample show only a part of their symbols, such as the zeros of "0000999". They borrow the alphabet of
// a later position that has cycled through all of its own.
type scale [][]rune

// keyPosition is what a sample shows of one position of its keys.
type keyPosition struct {
	counts map[rune]int
	last   rune
	wraps  int // how often a key had a lower symbol than the one before it
}

func (p *keyPosition) cycles() bool { return p.wraps >= 2 }

func (p *keyPosition) alphabet() []rune {
	most := 0
	for _, n := range p.counts {
		most = max(most, n)
	}
	var symbols []rune
	for symbol, n := range p.counts {
		if !p.cycles() || n*rareSymbol >= most {
			symbols = append(symbols, symbol)
		}
	}
	slices.Sort(symbols)
	return symbols
}

// learnScale returns the scale of some consecutive keys, of which there is at least one.
func learnScale(keys []string) scale {
	first, last := []rune(keys[0]), []rune(keys[len(keys)-1])
	var s scale
	for i := 0; i < min(len(first), len(last)) && first[i] == last[i]; i++ {
		s = append(s, first[i:i+1])
	}
	positions := surveyKeys(keys, len(s))
	leading := slices.IndexFunc(positions, func(p *keyPosition) bool { return p.cycles() })
	if leading >= 0 {
		leading += len(s)
	}
	var lenders [][]rune
	for _, p := range positions {
		if s = append(s, p.alphabet()); p.cycles() && len(lenders) < donors {
			lenders = append(lenders, s[len(s)-1])
		}
	}
	for i := range leading {
		s[i] = widen(s[i], lenders)
	}
	return s
}

// surveyKeys counts the symbols of keys, from a position on.
func surveyKeys(keys []string, from int) (positions []*keyPosition) {
	for _, key := range keys {
		i := -from
		for _, symbol := range key {
			if i == positionsUsed {
				break
			}
			if i == len(positions) {
				positions = append(positions, &keyPosition{counts: map[rune]int{}})
			}
			if i >= 0 {
				p := positions[i]
				if p.counts[symbol]++; symbol < p.last {
					p.wraps++
				}
				p.last = symbol
			}
			i++
		}
	}
	return positions
}

// widen returns an alphabet joined with the largest of those that it overlaps.
func widen(own []rune, lenders [][]rune) []rune {
	var best []rune
	for _, l := range lenders {
		if len(l) > len(best) && slices.ContainsFunc(own, func(r rune) bool { return l[0] <= r && r <= l[len(l)-1] }) {
			best = l
		}
	}
	joined := slices.Concat(own, best)
	slices.Sort(joined)
	return slices.Compact(joined)
}

// number returns the place of a key. A higher key never has a lower one.
func (s scale) number(key string) *big.Int {
	symbols, n := []rune(key), new(big.Int)
	exact, above := true, false // after a symbol that is not in its alphabet, all digits are lowest or highest
	for i, alphabet := range s {
		digit := 0
		switch exact = exact && i < len(symbols); {
		case exact:
			if digit, exact = slices.BinarySearch(alphabet, symbols[i]); !exact && digit > 0 {
				digit, above = digit-1, true
			}
		case above:
			digit = len(alphabet) - 1
		}
		n.Mul(n, big.NewInt(int64(len(alphabet)))).Add(n, big.NewInt(int64(digit)))
	}
	return n
}

// key returns a key at a place. ok is false beyond the end of the scale.
func (s scale) key(number *big.Int) (key string, ok bool) {
	symbols, rest, digit := make([]rune, len(s)), new(big.Int).Set(number), new(big.Int)
	for i, alphabet := range slices.Backward(s) {
		rest.DivMod(rest, big.NewInt(int64(len(alphabet))), digit)
		symbols[i] = alphabet[digit.Int64()]
	}
	return string(symbols), rest.Sign() == 0
}

// forecast predicts where the keys that follow a sample lie.
type forecast struct {
	scale  scale
	stride *big.Int // the usual distance that a range's keys cover
}

// newForecast learns from consecutive keys how far so many of them reach. It returns nil if they do not tell.
func newForecast(keys []string, perRange int) *forecast {
	if perRange < 1 || len(keys) <= perRange {
		return nil
	}
	s := learnScale(keys)
	var strides []*big.Int
	for i := 0; i+perRange < len(keys); i += 1 + perRange/8 {
		end := s.number(keys[i+perRange])
		strides = append(strides, end.Sub(end, s.number(keys[i])))
	}
	slices.SortFunc(strides, (*big.Int).Cmp)
	if median := strides[len(strides)/2]; median.Sign() > 0 { // which a gap between two clusters does not move
		return &forecast{s, median}
	}
	return nil
}

// boundary returns where a range that begins after a key is expected to end.
func (f *forecast) boundary(after string) (key string, ok bool) {
	n := f.scale.number(after)
	key, ok = f.scale.key(n.Add(n, f.stride))
	return key, ok && key > after
}

// rangesBetween estimates how many ranges fit between two keys.
func (f *forecast) rangesBetween(from, to string) float64 {
	n := f.scale.number(to)
	ratio, _ := new(big.Rat).SetFrac(n.Sub(n, f.scale.number(from)), f.stride).Float64()
	return max(0, ratio)
}
