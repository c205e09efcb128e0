"""Turns the cases of alerts.yaml into tests for promtool."""

from collections.abc import Iterator
from pathlib import Path

import series
import yaml
from pod_monitors import PodMonitor

KUBE_STATE_METRICS = "kube-state-metrics"


def monitor_of(pod: str, monitors: dict[str, PodMonitor]) -> PodMonitor:
    return monitors[pod.rpartition("-")[0]]


def inputs(case: dict, monitors: dict[str, PodMonitor]) -> Iterator[dict]:
    for pod, exported in case["exported"].items():
        for text, values in exported.items():
            if pod == KUBE_STATE_METRICS:
                labels = series.parse(text) | {"job": pod, "instance": f"address-of-{pod}"}
            else:
                labels = monitor_of(pod, monitors).stored_labels(pod, series.parse_exported(text))
            yield series.as_input(labels, values if isinstance(values, str) else f"{values}x{max(case['firing'])}")


def expectation(alert: dict, rule: dict, monitors: dict[str, PodMonitor]) -> dict:
    of_pod = monitor_of(alert["of"], monitors).pod_labels(alert["of"]) if "of" in alert else {}
    return {
        "exp_labels": of_pod | alert["labels"],
        "exp_annotations": rule["annotations"] | {"description": alert["says"]},
    }


def tests(groups: list[dict], monitors: dict[str, PodMonitor]) -> Iterator[dict]:
    rules = {rule["alert"]: rule for group in groups for rule in group["rules"] if "alert" in rule}
    cases = yaml.safe_load(Path(__file__).with_name("alerts.yaml").read_text())
    tested = {one["alert"] for case in cases for firing in case["firing"].values() for one in firing}
    assert tested == rules.keys(), f"alerts without a case, or without a rule: {tested ^ rules.keys()}"
    for case in cases:
        checks = [
            {
                "eval_time": f"{minute}m",
                "alertname": name,
                "exp_alerts": [expectation(one, rule, monitors) for one in firing if one["alert"] == name],
            }
            for minute, firing in case["firing"].items()
            for name, rule in rules.items()
        ]
        yield {"name": case["name"], "input_series": list(inputs(case, monitors)), "alert_rule_test": checks}
