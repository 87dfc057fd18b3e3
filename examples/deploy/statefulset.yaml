# A pool of three standbys that join an existing organisation. docs/operate/deployment.md has the steps.
# This file has not run on a cluster. A test runs its command, environment and probes.

apiVersion: v1
kind: Service
metadata:
  name: hive
spec:
  selector: {app: hive}
  ports:
    - {name: http, port: 7480, targetPort: http}
---
# A pod is ready only once it has found the others, so this name lists unready pods too.
apiVersion: v1
kind: Service
metadata:
  name: hive-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: hive}
  ports:
    - {name: peers-tcp, port: 7440, targetPort: peers-tcp}
---
# The pool needs a majority.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: hive
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: hive}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: hive
spec:
  serviceName: hive-peers
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: hive}
  template:
    metadata:
      labels: {app: hive}
    spec:
      automountServiceAccountToken: false
      # A Service named hive-udp would set HIVE_UDP_PORT=udp://..., which is an invalid setting.
      enableServiceLinks: false
      # A stop saves the search index.
      terminationGracePeriodSeconds: 300
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
        fsGroup: 7440
        # Otherwise each mount makes the key files group-readable, and the node refuses them.
        fsGroupChangePolicy: OnRootMismatch
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: hive}
      containers:
        - name: hive
          # Build it from the Containerfile, and push it to your registry.
          image: registry.example.org/hive:0.15.0
          # Some storage drivers apply fsGroup at every mount, and hive refuses group-readable keys.
          command:
            - sh
            - -c
            - 'test ! -d "$HIVE_HOME" || chmod -R go-rwx "$HIVE_HOME"; exec hive up --join "$HIVE_NAME.invite"'
          # Proxies learn of a pod's end concurrently with its stop, so it serves on meanwhile.
          lifecycle:
            preStop:
              exec: {command: [sleep, "15"]}
          # A node uses about one core. A CPU limit would delay its heartbeats.
          resources:
            requests: {cpu: "1", memory: 2Gi}
          env:
            - {name: HIVE_HOME, value: /var/lib/hive/node}
            - {name: CREDENTIALS_DIRECTORY, value: /etc/hive}
            - name: HIVE_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: HIVE_LISTEN
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            # In addition to the invite's addresses, so that pods meet while the issuer is away.
            - {name: HIVE_BOOTSTRAP, value: "hive-peers:7440"}
            - {name: HIVE_HTTP_POOL, value: hive}
            # Longer than a proxy's idle timeout, so that the proxy closes first.
            - {name: HIVE_HTTP_IDLE_S, value: "100"}
            # With IPv6, write "[::]:7480".
            - {name: HIVE_HTTP, value: "0.0.0.0:7480"}
            # Plain HTTP. Before agents send tokens, add a TLS proxy or set HIVE_HTTP_CERT_FILE.
            - {name: HIVE_HTTP_BEHIND_PROXY, value: "true"}
            # A pod cannot set its limit of open files; the node raises it towards the runtime's.
            # This bounds the clients' memory. `hive status` shows the limit in force.
            - {name: HIVE_CONNECTIONS_MAX, value: "16000"}
            - name: NS
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: HIVE_HTTP_HOSTS
              value: "hive,hive.$(NS),hive.$(NS).svc,hive.$(NS).svc.cluster.local,\
                $(HIVE_NAME).hive-peers,$(HIVE_NAME).hive-peers.$(NS),$(HIVE_NAME).hive-peers.$(NS).svc,\
                $(HIVE_NAME).hive-peers.$(NS).svc.cluster.local"
          ports:
            - {name: peers-udp, containerPort: 7440, protocol: UDP}
            - {name: peers-tcp, containerPort: 7440, protocol: TCP}
            - {name: http, containerPort: 7480}
          # Allows 15 minutes, in which the node may wait for the issuer or migrate its store.
          startupProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 5
            failureThreshold: 180
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            timeoutSeconds: 10
            failureThreshold: 6
          # Ready while it has every write that the pool has acknowledged, and can search.
          readinessProbe:
            httpGet: {path: "/readyz?for=reads", port: http}
            periodSeconds: 2
            timeoutSeconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/hive}
            - {name: credentials, mountPath: /etc/hive, readOnly: true}
      volumes:
        # Its keys are hive.passphrase, and one invite for each pod, such as hive-0.invite.
        - name: credentials
          secret: {secretName: hive}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
