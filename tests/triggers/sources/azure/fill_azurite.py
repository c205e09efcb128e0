"""Fills the storage account with the given connection string, and prints a shared access signature for it."""

import sys

from azure.storage.queue import QueueServiceClient, generate_account_sas

account = QueueServiceClient.from_connection_string(sys.argv[1])
for name, length in {"orders": 7, "long": 40}.items():
    queue = account.create_queue(name)
    for number in range(length):
        queue.send_message("work", visibility_timeout=3600 if number < 2 else 0)

key = account.credential
print(generate_account_sas(key.account_name, key.account_key, "sco", "r", "2100-01-01T00:00:00Z"))
