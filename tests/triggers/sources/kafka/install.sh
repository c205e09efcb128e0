# shellcheck shell=bash
from_debian krb5kdc:krb5-kdc kadmin.local:krb5-admin-server kinit:krb5-user &&
  from_maven kafka
