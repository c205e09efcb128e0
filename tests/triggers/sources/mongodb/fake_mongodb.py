"""A fake of the logins that only MongoDB Enterprise and Atlas have. The arguments are host, port and the host of STS."""

import base64
import os
import socketserver
import sys
from struct import pack, unpack

import bson
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

HOST, PORT, STS = sys.argv[1:]
REGION = "us-east-1" if STS == "sts.amazonaws.com" else STS.split(".")[1]


def is_signed(proof, nonce):
    """Signs the same request with the SDK of AWS."""
    headers = {
        "Content-Length": "43",
        "Content-Type": "application/x-www-form-urlencoded",
        "X-Amz-Date": proof["d"],
        "X-Amz-Security-Token": proof["t"],
        "X-MongoDB-GS2-CB-Flag": "n",
        "X-MongoDB-Server-Nonce": base64.b64encode(nonce).decode(),
    }
    request = AWSRequest("POST", f"https://{STS}/", headers, "Action=GetCallerIdentity&Version=2011-06-15")
    request.context["timestamp"] = proof["d"]
    signer = SigV4Auth(Credentials("neap", "s"), "sts", REGION)
    signature = signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request)
    return proof["t"] == "session" and proof["a"].endswith(signature)


class Connection(socketserver.StreamRequestHandler):
    is_logged_in = False
    count = 7

    def answer(self, command):
        match command:
            case {"isMaster": 1}:
                return {"ok": 1, "ismaster": True}
            case {"hello": 1, "loadBalanced": True}:
                self.count = 8
                return {"ok": 1, "isWritablePrimary": True}
            case {"mechanism": "PLAIN", "$db": "$external", "payload": payload}:
                self.is_logged_in = payload == b"\0neap\0s3cret"
            case {"mechanism": "MONGODB-OIDC", "$db": "$external", "payload": payload}:
                self.is_logged_in = bson.decode(payload)["jwt"].removesuffix("/.default") == "api://atlas"
            case {"mechanism": "MONGODB-AWS", "$db": "$external", "payload": payload}:
                self.nonce = bson.decode(payload)["r"] + os.urandom(32)
                return {"ok": 1, "conversationId": 5, "payload": bson.encode({"s": self.nonce, "h": STS})}
            case {"saslContinue": 1, "conversationId": 5, "payload": payload}:
                self.is_logged_in = is_signed(bson.decode(payload), self.nonce)
            case {"aggregate": _} if self.is_logged_in:
                return {"ok": 1, "cursor": {"id": bson.Int64(0), "firstBatch": [{"_id": 1, "n": self.count}]}}
        return {"ok": 1, "done": True} if self.is_logged_in else {"ok": 0, "code": 18}

    def handle(self):
        while header := self.rfile.read(21):
            length, request_id = unpack("<II", header[:8])
            body = bson.encode(self.answer(bson.decode(self.rfile.read(length - 21))))
            self.wfile.write(pack("<IIIIIB", 21 + len(body), 0, request_id, 2013, 0, 0) + body)


socketserver.ThreadingTCPServer((HOST, int(PORT)), Connection).serve_forever()
