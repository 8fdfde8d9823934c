{{- /* The files in operator/ are what kubectl apply -k installs, too. So they have only fields that Kubernetes 1.18 knows. Newer
ones are comments of the form "# from VERSION: ", which become fields here. So do comments of the form "# value FIELD: NAME", if the
chart's value of that name is set. */ -}}
{{- $secrets := list }}
{{- range .Values.imagePullSecrets }}
{{- $secrets = append $secrets (kindIs "string" . | ternary (dict "name" .) .) }}
{{- end }}
{{- $values := dict "imagePullSecrets" $secrets "tolerations" .Values.tolerations }}
{{- range $name := list "nodeSelector" "driverNodeSelector" }}
{{- $labels := dict }}
{{- range $key, $value := index $.Values $name }}
{{- $_ := set $labels $key (toString $value) }}
{{- end }}
{{- $_ := set $values $name $labels }}
{{- end }}
{{- range $path, $_ := .Files.Glob "operator/*.yaml" }}
{{- $text := $.Files.Get $path }}
{{- range $from := regexFindAll "# from [0-9.]+: " $text -1 }}
{{- if semverCompare (printf ">=%s.0-0" (regexFind "[0-9.]+" $from)) $.Capabilities.KubeVersion.Version }}
{{- $text = replace $from "" $text }}
{{- end }}
{{- end }}
{{- $text = $text | replace "goosefs-system" $.Release.Namespace | replace "goosefs:0.8.0-dev" $.Values.image | replace "/var/lib/kubelet" $.Values.kubelet | replace "/mnt,/dev/shm" (join "," $.Values.hostPaths) }}
{{- range $line := regexFindAll "# value [a-zA-Z]+: [a-zA-Z]+" $text -1 }}
{{- $words := splitList " " $line }}
{{- with index $values (last $words) }}
{{- $text = replace $line (printf "%s %s" (index $words 2) (toJson .)) $text }}
{{- end }}
{{- end }}
---
{{ $text }}
{{- end }}
