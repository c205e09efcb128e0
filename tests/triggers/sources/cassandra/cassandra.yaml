cluster_name: test
num_tokens: 1
partitioner: org.apache.cassandra.dht.Murmur3Partitioner
commitlog_sync: periodic
commitlog_sync_period: 10000ms
listen_address: HOST
rpc_address: HOST
native_transport_port: PORT
endpoint_snitch: SimpleSnitch
authenticator: PasswordAuthenticator
seed_provider: [{class_name: org.apache.cassandra.locator.SimpleSeedProvider, parameters: [{seeds: HOST}]}]
