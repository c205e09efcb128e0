#!/usr/bin/env bash
# Solr with the empty core orders.
set -euo pipefail
mkdir -p orders/conf
echo '<solr/>' >solr.xml
touch orders/core.properties
cat >orders/conf/solrconfig.xml <<END
<config>
  <luceneMatchVersion>9.10</luceneMatchVersion>
  <requestHandler name="/select" class="solr.SearchHandler"/>
</config>
END
cat >orders/conf/schema.xml <<END
<schema name="orders" version="1.6">
  <fieldType name="string" class="solr.StrField"/>
  <field name="id" type="string"/>
  <uniqueKey>id</uniqueKey>
</schema>
END
hash=$(printf salts3cret | openssl sha256 -binary | openssl sha256 -binary | base64)
cat >security.json <<END
{"authentication": {"class": "solr.BasicAuthPlugin", "credentials": {"neap": "$hash $(printf salt | base64)"}}}
END
cat >Solr.java <<END
import org.apache.solr.embedded.*;

class Solr {
  public static void main(String[] arguments) throws Exception {
    new JettySolrRunner("$PWD", JettyConfig.builder().setPort($PORT).setContext("/solr").build()).start();
    Thread.currentThread().join();
  }
}
END
exec java -Xmx256m -cp "$NEAP_SOLR/*" Solr.java
