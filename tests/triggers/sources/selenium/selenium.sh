#!/usr/bin/env bash
# A Selenium Grid whose only node is for Firefox. So sessions of Chrome keep waiting.
set -euo pipefail
cat >config.toml <<END
[node]
detect-drivers = false
[[node.driver-configuration]]
display-name = "Firefox"
webdriver-executable = "/bin/false"
stereotype = '{"browserName": "firefox", "platformName": "linux"}'
END
exec java -Xmx256m -cp "$NEAP_SELENIUM/*" org.openqa.selenium.grid.Main standalone --config config.toml \
  --host "$HOST" --port "$PORT" --username neap --password s3cret --session-request-timeout 900
