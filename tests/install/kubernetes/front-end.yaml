# Runs front_end.py with the profile in the Secret `shop`. It uses Watchword's image only for the Python client.
apiVersion: v1
kind: Pod
metadata: {name: shop, namespace: shop}
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  securityContext: {runAsUser: 10001, fsGroup: 10001}
  containers:
    - name: shop
      image: watchword:new
      command: [/opt/watchword/.venv/bin/python, /program/front_end.py, load]
      resources: {requests: {cpu: 100m}}
      volumeMounts:
        - {name: program, mountPath: /program}
        - {name: shop, mountPath: /shop}
  volumes:
    - {name: program, configMap: {name: shop}}
    - {name: shop, secret: {secretName: shop, defaultMode: 0440}}
