"""The Deployment and the ScaledObject of a scenario, in a namespace of their own."""

import math
from threading import Event, Thread

import cluster

KEDA = "keda.sh/v1alpha1"
MAXIMUM = 4
SIMULATED_NODE = {"nodeSelector": {"type": "kwok"}, "tolerations": [{"key": "kwok.x-k8s.io/node", "operator": "Exists"}]}


def trigger(kind, metricType="AverageValue", **metadata):
    return {"type": kind, "metricType": metricType, "metadata": {key: str(value) for key, value in metadata.items()}}


class Target:
    def __init__(self, name):
        # Of the namespace, and of the scenario's queue, topic or key.
        self.name = name
        self.history = cluster.history[name]
        self.checked_versions = 0
        self.replicas = 0
        self.login = {}
        self.loads = []

    def create(self, *triggers, env=None, login=None, container=None, **spec):
        """`login` goes into a TriggerAuthentication. Pods are simulated, unless there are fields for a real `container`."""
        cluster.apply("v1", "Namespace", None, self.name)
        self.deploy("worker", 0, env, container)
        if login:
            self.log_in(**login)
        self.scale_on(*triggers, **spec)

    def deploy(self, name, replicas, env=None, container=None):
        variables = [{"name": key, "value": str(value)} for key, value in (env or {}).items()]
        main = {"name": "main", "image": "localhost/neap-workload:test", "env": variables, **(container or {})}
        pod = {"containers": [main], **({} if container else SIMULATED_NODE)}
        labels = {"app": name}
        spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
        cluster.apply("apps/v1", "Deployment", self.name, name, spec=spec)

    def log_in(self, **parameters):
        cluster.apply("v1", "Secret", self.name, "login", stringData=parameters)
        references = [{"parameter": key, "name": "login", "key": key} for key in parameters]
        cluster.apply(KEDA, "TriggerAuthentication", self.name, "login", spec={"secretTargetRef": references})
        self.login = {"authenticationRef": {"name": "login"}}

    def scale_on(self, *triggers, **spec):
        defaults = {
            "scaleTargetRef": {"name": "worker"},
            "maxReplicaCount": MAXIMUM,
            "pollingInterval": 2,
            "cooldownPeriod": 2,
            "advanced": {"horizontalPodAutoscalerConfig": {"behavior": {"scaleDown": {"stabilizationWindowSeconds": 0}}}},
            "triggers": [one | self.login for one in triggers],
        }
        cluster.apply(KEDA, "ScaledObject", self.name, "worker", spec=defaults | spec)

    def repeat(self, action, per_second):
        """Calls `action` in the background until `stop_load`."""
        stop = Event()

        def load():
            while not stop.wait(1 / per_second):
                action()

        thread = Thread(target=load)
        thread.start()
        self.loads.append((stop, thread))

    def stop_load(self):
        for stop, thread in self.loads:
            stop.set()
            thread.join()

    def metric(self, name):
        return cluster.metrics.get((self.name, name), math.nan)

    def conditions(self):
        return cluster.get(cluster.path_of(KEDA, "ScaledObject", self.name, "worker")).get("status", {}).get("conditions")

    def describe(self):
        return f"value {self.metric('metrics_value')}, requested and ready replicas {self.history[-8:]}, {self.conditions()}"

    def eventually(self, condition):
        cluster.eventually(condition, self.describe)

    def has(self, replicas, value=None):
        """Waits for the trigger's value and for ready replicas. On the way, they must not overshoot or go the other way."""
        if value is not None:
            self.eventually(lambda: math.isclose(self.metric("metrics_value"), value, rel_tol=0.02))
        self.eventually(lambda: self.history[-1:] == [(replicas, replicas)])
        low, high = sorted([self.replicas, replicas])
        versions = self.history[self.checked_versions :]
        assert all(low <= requested <= high for requested, _ in versions), f"{versions}: {self.describe()}"
        self.replicas = replicas
        self.checked_versions += len(versions)

    def is_inactive(self, value):
        """Checks that the coordinator has decided on this value, and has left the target at zero."""
        self.has(0, value)
        assert self.metric("active") == 0, self.describe()

    def follows_backlog(self, add, clear):
        """The steps that most scenarios have, for a trigger with the target value 3 and the activation value 4."""
        self.is_inactive(0)
        add(4)
        self.is_inactive(4)
        add(1)
        self.has(2, value=5)
        add(10)
        self.has(MAXIMUM, value=15)
        clear()
        self.is_inactive(0)

    def is_pushed(self, add):
        """Checks that the source reports changes, for a trigger with the target value 1 that is polled once an hour."""
        self.is_inactive(0)
        for replicas in [1, 2, 3]:
            add(1)
            self.has(replicas, value=replicas)
