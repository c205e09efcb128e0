#!/usr/bin/env bash
# Artemis with the queue orders. Its console listens on PORT.
set -euo pipefail
export JAVACMD=$NEAP_JAVA
tar xzf "$NEAP_ARTEMIS"/apache-artemis-*-bin.tar.gz --strip-components=1
bin/artemis create broker --name shop --user neap --password s3cret --require-login --silent --queues orders:anycast \
  --host "$HOST" --default-port "$PORT_2" --http-host "$HOST" --http-port "$PORT" --java-memory 512M --nio --no-autotune \
  --no-amqp-acceptor --no-hornetq-acceptor --no-mqtt-acceptor --no-stomp-acceptor --disable-persistence
exec broker/bin/artemis run
