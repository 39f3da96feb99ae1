# Three servers in Kubernetes:
#   kubectl create secret generic trilog --from-file=token
#   kubectl apply -f deploy/statefulset.yaml
# A new cluster refuses applications until `trilog cluster open` or `trilog cluster restore` has run.
# Clients in any namespace use trilog-0.trilog.NAMESPACE.svc:9001, and likewise trilog-1 and trilog-2.
apiVersion: v1
kind: Service
metadata:
  name: trilog
spec:
  clusterIP: None
  # The servers must be able to resolve each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    app: trilog
  ports:
    - port: 9001
---
# Two of the three servers are a majority, so node maintenance may evict only one at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: trilog
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: trilog
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: trilog
spec:
  serviceName: trilog
  replicas: 3
  podManagementPolicy: Parallel
  # A rolling update waits this long after a server has caught up, so that leaderships can return.
  minReadySeconds: 30
  selector:
    matchLabels:
      app: trilog
  template:
    metadata:
      labels:
        app: trilog
    spec:
      # Each server needs a node of its own. Remove this rule for a trial on fewer than three nodes.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app: trilog
      # A volume stays in its first zone. With DoNotSchedule, every node would need a zone label.
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: trilog
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        # By default, Kubernetes makes every file of the volume accessible to the group at each start.
        # That is slow for a large volume, and trilog refuses secret files that others can read.
        fsGroupChangePolicy: OnRootMismatch
      containers:
        - name: trilog
          # Load this image into the nodes, or use the name that it has in your registry.
          image: trilog
          # Without a tag the default is Always, which would ignore an image that the node has.
          imagePullPolicy: IfNotPresent
          env:
            - name: POD
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          args:
            - server
            - --listen=0.0.0.0:9001
            - --advertise=$(POD).trilog.$(NAMESPACE).svc:9001
            - --join=trilog-0.trilog.$(NAMESPACE).svc:9001,trilog-1.trilog.$(NAMESPACE).svc:9001,trilog-2.trilog.$(NAMESPACE).svc:9001
            - --data=/var/lib/trilog/data
            - --token-file=/etc/trilog/token
          ports:
            - containerPort: 9001
          # The server keeps within this limit. docs/production.md#choose-a-size has a table of sizes.
          resources:
            requests:
              # Without a request, other pods can starve the server. A limit would pause it.
              cpu: 500m
              memory: 2Gi
            limits:
              memory: 2Gi
          readinessProbe:
            httpGet:
              # The disruption budget must not count a server that is still copying its data.
              path: /health/ready?caught_up=true
              port: 9001
            # With the default of one second, a busy server would pass its load to the others.
            timeoutSeconds: 8
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/trilog
            - name: secret
              mountPath: /etc/trilog
      volumes:
        - name: secret
          secret:
            secretName: trilog
            # A server refuses a token that users outside its group can read.
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
