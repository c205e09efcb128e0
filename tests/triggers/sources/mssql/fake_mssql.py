"""A fake of SQL Server, written from the specification of TDS. The arguments are host, port, and certificate with key.

Words that may follow: `strict` for TDS 8, `browser` to answer at UDP port 1434, and `to=HOST:PORT` to redirect everybody.
`password=TEXT` and `token=TEXT` replace those that it expects.
pyspnego checks the logins of Windows against NTLM_USER_FILE.
"""

import socketserver
import ssl
import sys
from struct import pack, unpack_from
from threading import Thread

import spnego

HOST, PORT = sys.argv[1], int(sys.argv[2])
OPTIONS = dict(word.partition("=")[::2] for word in sys.argv[4:])
STRICT = "strict" in OPTIONS
TOKEN = OPTIONS.get("token", "https://database.windows.net/.default")
TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
TLS.maximum_version = ssl.TLSVersion.TLSv1_3 if STRICT else ssl.TLSVersion.TLSv1_2
TLS.set_alpn_protocols(["tds/8.0"])
# Allows the short keys of old servers.
TLS.set_ciphers("DEFAULT:@SECLEVEL=0")
TLS.load_cert_chain(sys.argv[3])

RESPONSE, PRELOGIN = 4, 18
DONE = b"\xfd" + bytes(12)
LOGGED_IN = b"\xad\x0a\0\x01\x74\0\0\x04" + bytes(5)
WAS_RESET = b"\xe3\x03\0\x12\0\0"
SMALL_PACKETS = b"\xe3\x11\0\x04\x03" + "512".encode("utf-16le") + b"\x04" + "4096".encode("utf-16le")
# The type of the column, and the row.
RESULTS = {
    "SELECT COUNT(*) FROM orders": (b"\x26\x04", b"\xd1\x04" + pack("<i", 7)),
    "SELECT 1 n INTO #t; SELECT n FROM #t": (b"\x38", b"\xd1" + pack("<i", 1)),
    "SELECT 300": (b"\x38", b"\xd1" + pack("<i", 300)),
    "SELECT 2.5": (b"\x6c\x05\x02\x01", b"\xd1\x05\x01" + pack("<i", 25)),
    "SELECT 5e-1": (b"\x6d\x08", b"\xd1\x08" + pack("<d", 0.5)),
    "SELECT $1.5": (b"\x6e\x08", b"\xd1\x08" + pack("<iI", 0, 15_000)),
    "SELECT NULL": (b"\x26\x04", b"\xd2\x01"),
}


def sized(data):
    return pack("<H", len(data)) + data


def error(number):
    return b"\xaa" + sized(pack("<IBB", number, 1, 14) + bytes(8))


def redirect(host: str, port: int) -> bytes:
    name = f"{host}\\worker"
    return b"\xe3" + sized(b"\x14" + sized(pack("<BHH", 0, port, len(name)) + name.encode("utf-16le")) + bytes(2))


def answer_login(message):
    def part(position):
        offset, length = unpack_from("<HH", message, position)
        return message[offset : offset + 2 * length]

    if message[27] & 0x10:
        feature = message[unpack_from("<I", part(56))[0] :]
        is_known = feature[0] == 2 and feature[10:-1].decode("utf-16le") == TOKEN
        assert unpack_from("<IxI", feature, 1) == (len(feature) - 6, len(feature) - 11), "the sizes of the feature and the token"
    else:
        password = bytes(((byte ^ 0xA5) * 0x101 >> 4) & 0xFF for byte in part(44))
        is_known = (part(40) + password).decode("utf-16le") == "neap" + OPTIONS.get("password", "s3cret")
    database = part(68).decode("utf-16le")
    if database == "moved" and not part(52).decode("utf-16le").endswith("\\worker"):
        return redirect(HOST, PORT)
    if "to" in OPTIONS:
        host, port = OPTIONS["to"].split(":")
        return LOGGED_IN + redirect(host, int(port))
    if is_known and database == "small":
        return LOGGED_IN + SMALL_PACKETS
    return LOGGED_IN if is_known and database else error(18456)


def answer_batch(message):
    result = RESULTS.get(" ".join(message[message[0] :].decode("utf-16le").split()))
    return b"\x81\x01\0" + bytes(6) + result[0] + b"\0" + result[1] if result else error(208)


class Connection(socketserver.StreamRequestHandler):
    tls = None
    packet_bytes = 4096
    unread = b""

    def read_record(self) -> bytes:
        """Like SQL Server, it closes the connection if a record of TLS holds more than a packet may."""
        while True:
            try:
                # OpenSSL returns one record at a time.
                record = self.tls.read(1 << 14)
            except ssl.SSLWantReadError:
                self.incoming.write(self.rfile.read1() or sys.exit())
            else:
                return record if len(record) <= self.packet_bytes else sys.exit()

    def read(self, count):
        while len(self.unread) < count:
            self.unread += (self.read_record() if self.tls else self.rfile.read1()) or sys.exit()
        data, self.unread = self.unread[:count], self.unread[count:]
        return data

    def receive(self):
        _, status, length = unpack_from(">BBH", self.read(8))
        assert length <= self.packet_bytes if status & 1 else length == self.packet_bytes
        message = self.read(length - 8) + (b"" if status & 1 else self.receive())
        # Only the first packet counts.
        self.resets = status & 8
        return message

    def send(self, message, kind=RESPONSE):
        (self.tls or self.wfile).write(pack(">BBHI", kind, 1, len(message) + 8, 0) + message)
        self.wfile.write(self.outgoing.read())

    def shake_hands(self):
        tls = TLS.wrap_bio(self.incoming, self.outgoing, server_side=True)
        while not tls.version():
            self.incoming.write((self.rfile.read1() or sys.exit()) if STRICT else self.receive())
            try:
                tls.do_handshake()
            except ssl.SSLWantReadError:
                pass
            finally:
                if STRICT:
                    self.wfile.write(self.outgoing.read())
                else:
                    self.send(self.outgoing.read(), PRELOGIN)
        assert tls.selected_alpn_protocol() == ("tds/8.0" if STRICT else None)
        self.tls = tls

    def answer_windows_login(self, message):
        offset, length = unpack_from("<HH", message, 78)
        ntlm = spnego.server(protocol="ntlm", options=spnego.NegotiateOptions.use_ntlm)
        self.send(b"\xed" + sized(ntlm.step(message[offset : offset + length])))
        try:
            ntlm.step(self.receive())
        except spnego.exceptions.SpnegoError:
            return error(18452)
        return LOGGED_IN

    def handle(self):
        self.incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        if STRICT:
            self.shake_hands()
        prelogin = self.receive()
        encryption = prelogin[unpack_from(">H", prelogin, 6)[0]]
        self.send(pack(">BHHBB", 1, 6, 1, 0xFF, encryption))
        if encryption == 1:
            self.shake_hands()
        login = self.receive()
        assert login[7] == (0x08 if STRICT else 0x74), "the version of TDS"
        answer = (self.answer_windows_login if login[25] & 0x80 else answer_login)(login)
        self.send(answer + DONE)
        if answer.endswith(SMALL_PACKETS):
            self.packet_bytes = 512
        has_table = False
        while True:
            batch = self.receive()
            has_table = has_table and not self.resets
            creates_table = "INTO #t".encode("utf-16le") in batch
            answer = error(2714) if creates_table and has_table else answer_batch(batch)
            has_table |= creates_table
            self.send((WAS_RESET if self.resets else b"") + answer + DONE)


class Browser(socketserver.DatagramRequestHandler):
    def handle(self):
        if self.rfile.read() == b"\x04SHOP\0":
            self.wfile.write(b"\x05" + sized(f"ServerName;DB;InstanceName;SHOP;IsClustered;No;Version;16;tcp;{PORT};;".encode()))


if "browser" in OPTIONS:
    Thread(target=socketserver.UDPServer((HOST, 1434), Browser).serve_forever).start()
socketserver.ThreadingTCPServer((HOST, PORT), Connection).serve_forever()
