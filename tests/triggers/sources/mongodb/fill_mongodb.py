"""Creates users and orders through the given Unix socket, which needs no login for the first user."""

import sys
from datetime import datetime
from urllib.parse import quote_plus

from bson import Binary, Decimal128, ObjectId, Timestamp
from pymongo import MongoClient

url = f"mongodb://{quote_plus(sys.argv[1])}"
MongoClient(url).admin.command("createUser", "root", pwd="root", roles=["root"])
shop = MongoClient(url, username="root", password="root").shop
for user, mechanism in [("neap", "SCRAM-SHA-256"), ("old", "SCRAM-SHA-1")]:
    shop.command("createUser", user, pwd="s3cret", roles=["read"], mechanisms=[mechanism])
shop.orders.insert_many({"state": "new"} for _ in range(7))
shop.orders.insert_one({"_id": ObjectId("a" * 24), "state": "done", "at": datetime(2026, 1, 1), "size": {"w": 1, "h": 2.5}})
shop.orders.insert_one({"version": Timestamp(5, 2), "key": Binary(b"\xaa" * 16, 4)})
shop.orders.insert_one({"price": Decimal128("0.1")})
shop.command("profile", 2)
