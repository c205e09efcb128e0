#!/usr/bin/env bash
# Runs a command that gets SIGTERM as in a container: without its children. "neap up" signals the whole process group, at
# which Celery and Dramatiq abandon their jobs.
set -m
"$@" &
trap 'kill $!; wait' TERM
wait
