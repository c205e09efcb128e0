#!/usr/bin/env bash
# Pulsar with a login by password. Its admin API listens on PORT.
set -euo pipefail
echo "neap:$(openssl passwd -apr1 s3cret)" >users
cat >config <<END
clusterName=standalone
bindAddress=$HOST
advertisedAddress=$HOST
webServicePort=$PORT
brokerServicePort=$PORT_2
listeningInterface=lo
allowLoopback=true
loadBalancerEnabled=false
managedLedgerDefaultEnsembleSize=1
managedLedgerDefaultWriteQuorum=1
managedLedgerDefaultAckQuorum=1
diskUsageThreshold=0.99
diskUsageWarnThreshold=0.99
authenticationEnabled=true
authenticationProviders=org.apache.pulsar.broker.authentication.AuthenticationProviderBasic
basicAuthConf=$PWD/users
brokerClientAuthenticationPlugin=org.apache.pulsar.client.impl.auth.AuthenticationBasic
brokerClientAuthenticationParameters={"userId":"neap","password":"s3cret"}
END
exec java -Xmx512m -XX:MaxDirectMemorySize=256m -cp "$NEAP_PULSAR/*" \
  --add-opens=java.base/{java.nio,jdk.internal.misc,java.util.zip,java.lang,java.net,sun.net,java.io}=ALL-UNNAMED \
  --add-opens={java.management/sun.management,jdk.management/com.sun.management.internal}=ALL-UNNAMED \
  org.apache.pulsar.PulsarStandaloneStarter -c config --no-functions-worker --no-stream-storage --advertised-address "$HOST"
