{{- range $role, $_ := include "pingward.roles" . | fromJson }}
{{- $set := dict "root" $ "role" $role }}
{{- $name := include "pingward.setName" $set }}
---
apiVersion: v1
kind: Service
metadata: {{- include "pingward.metadata" (set $set "name" (print $name "-headless")) | nindent 2 }}
spec:
  clusterIP: None
  # Nodes must reach each other to become ready.
  publishNotReadyAddresses: true
  selector: {{- include "pingward.selector" $set | nindent 4 }}
  ports:
    - {name: http, port: 8080, targetPort: http}
    {{- if ne $role "follower" }}
    - {name: nodes, port: 7001, targetPort: nodes, appProtocol: tcp}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata: {{- include "pingward.metadata" (set $set "name" $name) | nindent 2 }}
spec:
  selector: {{- include "pingward.selector" $set | nindent 4 }}
  ports:
    - {name: http, port: 8080, targetPort: http}
{{- end }}
