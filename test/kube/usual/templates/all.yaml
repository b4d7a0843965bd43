{{- $name := .Release.Name }}
{{- $labels := printf "{app.kubernetes.io/instance: %s, app.kubernetes.io/component: redis}" $name }}
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}-redis}
spec: {selector: {{ $labels }}, clusterIP: None, publishNotReadyAddresses: true, ports: [{port: 6379}]}
---
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}-sentinel}
spec: {selector: {{ $labels }}, ports: [{port: 26379}]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ $name }}-scripts}
data:
  common: |
    domain={{ $name }}-redis.default.svc.cluster.local
    self=$HOSTNAME.$domain
    ask() { timeout 2 redis-cli -h $1 -p 26379 sentinel get-master-addr-by-name mymaster | grep $domain; }
    # The master is whom the Sentinels name. Where none answers, it is pod 0.
    master() { ask {{ $name }}-sentinel || ask {{ $name }}-sentinel || echo {{ $name }}-redis-0.$domain; }
  start-redis: |
    master=$(master)
    [ $master = $self ] || follow="--replicaof $master 6379"
    exec redis-server --appendonly yes --repl-diskless-sync-delay 0 --requirepass usual --masterauth usual --replica-announce-ip $self $follow
  start-sentinel: |
    master=$(master)
    until redis-cli -h $master ping; do sleep 0.5; master=$(master); done
    cat >/tmp/sentinel.conf <<C
    requirepass usual
    sentinel myid $(echo $self | sha1sum | cut -c -40)
    sentinel resolve-hostnames yes
    sentinel announce-hostnames yes
    sentinel announce-ip $self
    sentinel monitor mymaster $master 6379 2
    sentinel auth-pass mymaster usual
    sentinel down-after-milliseconds mymaster 5000
    sentinel failover-timeout mymaster 18000
    C
    exec redis-server /tmp/sentinel.conf --sentinel
  stop-redis: |
    [ "$(ask 127.0.0.1)" = $self ] || exit 0
    redis-cli client pause 22000 write
    for _ in $(seq 40); do
      [ "$(ask 127.0.0.1)" = $self ] || break
      redis-cli -p 26379 sentinel failover mymaster
      sleep 0.5
    done
  stop-sentinel: |
    # It ends the failover that it leads.
    for _ in $(seq 40); do
      redis-cli -p 26379 sentinel master mymaster | grep -q $self || break
      sleep 0.5
    done
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: {{ $name }}-redis, labels: {{ $labels }}}
spec:
  serviceName: {{ $name }}-redis
  replicas: 3
  selector: {matchLabels: {{ $labels }}}
  template:
    metadata: {labels: {{ $labels }}, annotations: {revision: {{ quote .Release.Revision }}}}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 999, seccompProfile: {type: RuntimeDefault}}
      affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {{ $labels }}}}]}}
      containers:
      {{- range $kind, $port := dict "redis" 6379 "sentinel" 26379 }}
      - name: {{ $kind }}
        image: localhost/redis:8
        command: [sh, -c, ". /scripts/common; . /scripts/start-{{ $kind }}"]
        lifecycle: {preStop: {exec: {command: [sh, -c, ". /scripts/common; . /scripts/stop-{{ $kind }}"]}}}
        env: [{name: REDISCLI_AUTH, value: usual}]
        readinessProbe: {tcpSocket: {port: {{ $port }}}, initialDelaySeconds: 10, periodSeconds: 1}
        securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
        volumeMounts: [{name: scripts, mountPath: /scripts}{{ if $.Values.volumes }}, {name: data, mountPath: /data}{{ end }}]
      {{- end }}
      volumes: [{name: scripts, configMap: {name: {{ $name }}-scripts}}]
  {{- if .Values.volumes }}
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
  {{- end }}
