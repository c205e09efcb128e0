"""A real primary with a standby."""

import subprocess

from cluster import HOST, eventually
from scenario import scenario
from servers import SCRIPTS, folder, run, start_server
from target import trigger

PRIMARY, STANDBY = 5432, 5433


def start_postgresql(port, *primary):
    process = start_server(port, SCRIPTS / "postgresql", folder(), port, *primary)
    eventually(lambda: subprocess.call(["pg_isready", "-qh127.0.0.1", f"-p{port}"]) == 0, lambda: f"{port} is not ready")
    return process


def start():
    start_postgresql(PRIMARY)


def sql(statement):
    run("psql", f"postgres://neap@127.0.0.1:{PRIMARY}/postgres", "-c", statement)


def login(*ports):
    return {"connection": f"postgres://neap:secret@{','.join(f'{HOST}:{port}' for port in ports)}/postgres?sslmode=disable"}


class Table:
    def __init__(self, target):
        self.name = target.name.replace("-", "_")
        sql(f"CREATE TABLE {self.name} (id int)")

    def add(self, count):
        sql(f"INSERT INTO {self.name} SELECT generate_series(1, {count}); NOTIFY {self.name}")

    def clear(self):
        sql(f"DELETE FROM {self.name}")

    def rows(self, **fields):
        return trigger("postgresql", query=f"SELECT count(*) FROM {self.name}", **fields)


@scenario()
def one_server(target):
    table = Table(target)
    target.create(table.rows(targetQueryValue=3, activationTargetQueryValue=4), login=login(PRIMARY))
    target.follows_backlog(table.add, table.clear)


@scenario()
def two_servers(target):
    table = Table(target)
    standby = start_postgresql(STANDBY, PRIMARY)
    target.create(table.rows(targetQueryValue=3, activationTargetQueryValue=4), login=login(STANDBY, PRIMARY))
    target.follows_backlog(table.add, table.clear)
    standby.kill()
    table.add(5)
    target.has(2, value=5)


@scenario()
def push(target):
    table = Table(target)
    pushed = table.rows(targetQueryValue=1, pushChannel=table.name)
    target.create(pushed | {"useCachedMetrics": True}, login=login(PRIMARY), pollingInterval=3600)
    target.is_pushed(table.add)
