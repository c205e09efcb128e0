# MIT Kerberos on HOST and PORT, in the current folder. The realm SHOP has the brokers, and trusts the realm OFFICE.
# shellcheck shell=bash
set -e
export PATH=$PATH:/usr/sbin KRB5_CONFIG=$PWD/krb5.conf KRB5_KDC_PROFILE=$PWD/krb5.conf

cat >krb5.conf <<CONFIG
[libdefaults]
default_realm = SHOP
[kdcdefaults]
kdc_listen = $HOST:$PORT
kdc_tcp_listen = $HOST:$PORT
[domain_realm]
$HOST = SHOP
[realms]
CONFIG
for realm in SHOP OFFICE; do
  cat >>krb5.conf <<CONFIG
$realm = {
  kdc = $HOST:$PORT
  database_name = $PWD/$realm
  key_stash_file = $PWD/$realm.key
}
CONFIG
  kdb5_util -r $realm -P master create -s
  kadmin.local -r $realm addprinc -pw trust krbtgt/SHOP@OFFICE
  kadmin.local -r $realm addprinc -pw s3cret +requires_preauth neap@$realm
done
kadmin.local addprinc -pw s3cret -e aes256-cts:special without-preauth
for cipher in aes128-sha1 aes256-sha1 aes128-sha2 aes256-sha2; do
  kadmin.local addprinc -pw s3cret -e $cipher:special +requires_preauth $cipher
done
kadmin.local addprinc -pw s3cret -e rc4-hmac +requires_preauth rc4
kadmin.local addprinc -randkey +requires_preauth neap/scaler
kadmin.local addprinc -randkey "kafka/$HOST"
kadmin.local addprinc -randkey "other/$HOST"
# The second entry replaces the key of the first.
kadmin.local ktadd -k keytab neap/scaler neap/scaler "kafka/$HOST"
exec krb5kdc -n -r SHOP -r OFFICE
