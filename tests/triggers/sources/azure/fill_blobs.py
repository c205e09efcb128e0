"""Fills a container in the storage account with the given connection string."""

import sys

from azure.storage.blob import BlobServiceClient

container = BlobServiceClient.from_connection_string(sys.argv[1]).create_container("orders")
for name in [*"1234567", "old/a&b.csv", "old/c.csv"]:
    container.upload_blob(name, b"work")
