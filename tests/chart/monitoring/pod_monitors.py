"""A model of the labels that Prometheus stores when its operator (0.93) has configured it from a PodMonitor."""

import re
from dataclasses import dataclass

Labels = dict[str, str]


@dataclass
class PodMonitor:
    target_labels: Labels
    honor_labels: bool
    metric_relabelings: list[dict]

    def pod_labels(self, pod: str) -> Labels:
        return self.target_labels | {"pod": pod.partition("@")[0], "instance": f"address-of-{pod}"}

    def stored_labels(self, pod: str, exported: Labels) -> Labels:
        target = self.pod_labels(pod)
        if self.honor_labels:
            labels = target | exported
        else:
            labels = target | {f"exported_{name}" if name in target else name: exported[name] for name in exported}
        for rule in self.metric_relabelings:
            source = ";".join(labels.get(name, "") for name in rule["source_labels"])
            if match := re.fullmatch(rule["regex"], source):
                labels[rule["target_label"]] = match.expand(re.sub(r"\$\{?(\d)\}?", r"\\g<\1>", rule["replacement"]))
        return labels

    def scrape_config(self) -> dict:
        """The same for a real Prometheus, whose targets have to bring the label pod."""
        return {
            "job_name": self.target_labels["job"],
            "honor_labels": self.honor_labels,
            "relabel_configs": [
                {"target_label": name, "replacement": value} for name, value in self.target_labels.items()
            ],
            "metric_relabel_configs": self.metric_relabelings,
        }


def allow_only(fields: dict, *known: str) -> None:
    unknown = fields.keys() - known
    assert not unknown, f"{__file__} does not know how {unknown} changes labels"


def relabeling(rule: dict) -> dict:
    allow_only(rule, "action", "sourceLabels", "regex", "targetLabel", "replacement")
    assert rule["action"] == "replace", f"{__file__} knows only the action replace: {rule}"
    return {
        "source_labels": rule["sourceLabels"],
        "regex": rule["regex"],
        "target_label": rule["targetLabel"],
        "replacement": rule.get("replacement", "$1"),
    }


def scraped_container(objects: list[dict], selector: Labels, port: str) -> str:
    pods = [one["spec"]["template"] for one in objects if "template" in one.get("spec", {})]
    names = [
        container["name"]
        for pod in pods
        if selector.items() <= pod["metadata"]["labels"].items()
        for container in pod["spec"]["containers"]
        if any(one["name"] == port for one in container["ports"])
    ]
    assert len(names) == 1, f"expected one container with the port {port} in the pods {selector}, found {names}"
    return names[0]


def parse(monitor: dict, objects: list[dict]) -> PodMonitor:
    metadata, spec = monitor["metadata"], monitor["spec"]
    [endpoint] = spec["podMetricsEndpoints"]
    allow_only(spec, "selector", "podMetricsEndpoints")
    allow_only(endpoint, "port", "interval", "authorization", "honorLabels", "metricRelabelings")
    return PodMonitor(
        target_labels={
            "job": f"{metadata['namespace']}/{metadata['name']}",
            "namespace": metadata["namespace"],
            "container": scraped_container(objects, spec["selector"]["matchLabels"], endpoint["port"]),
            "endpoint": endpoint["port"],
        },
        honor_labels=endpoint.get("honorLabels", False),
        metric_relabelings=[relabeling(rule) for rule in endpoint.get("metricRelabelings", [])],
    )


def by_name(objects: list[dict]) -> dict[str, PodMonitor]:
    return {one["metadata"]["name"]: parse(one, objects) for one in objects if one["kind"] == "PodMonitor"}
