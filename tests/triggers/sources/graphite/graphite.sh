#!/usr/bin/env bash
# Graphite with the series orders and others. It reads their files, so it needs no carbon.
set -euo pipefail
cat >test_settings.py <<END
SECRET_KEY = "s3cret"
ALLOWED_HOSTS = ["*"]
CARBONLINK_HOSTS = FUNCTION_PLUGINS = []
GRAPHITE_ROOT = "/usr/share/graphite-web"
CONF_DIR = STORAGE_DIR = LOG_DIR = WHISPER_DIR = "$PWD"
STANDARD_DIRS = ["$PWD"]
INDEX_FILE = "$PWD/index"
LOG_ROTATION = False
DATABASES = {"default": {"NAME": "$PWD/db", "ENGINE": "django.db.backends.sqlite3"}}
END
/usr/bin/python3 - <<END
import time, whisper
for name in ["orders.wsp", "others.wsp"]:
    whisper.create(name, [(10, 360)])
    whisper.update_many(name, [(time.time() - 60, 99), (time.time() - 30, 7)])
END
export GRAPHITE_SETTINGS_MODULE=test_settings PYTHONPATH=$PWD
/usr/bin/python3 /usr/bin/graphite-manage migrate --run-syncdb -v0
exec /usr/bin/python3 /usr/bin/graphite-manage runserver --noreload "$HOST:$PORT"
