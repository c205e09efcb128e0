apiVersion: keda.sh/v1alpha1
kind: ScaledJob
metadata:
  name: import
  namespace: jobs-example
spec:
  maxReplicaCount: 5
  pollingInterval: 5
  jobTargetRef:
    template:
      spec:
        restartPolicy: Never
        containers:
          - name: import
            # Takes one message and works for 20 s, in place of your program.
            image: redis:7
            command: [sh, -c, "redis-cli -h redis lpop files && sleep 20"]
  scalingStrategy:
    strategy: accurate    # the list's length leaves out the messages that Jobs have taken
  triggers:
    - type: redis
      metadata:
        address: redis.jobs-example:6379
        listName: files
        listLength: "1"   # messages per Job
