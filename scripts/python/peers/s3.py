"""boto3 against an object store that verifies request signatures, as Amazon S3 does."""

import re
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, ClassVar

import boto3
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.config import Config
from botocore.credentials import Credentials
from botocore.exceptions import BotoCoreError, ClientError

from certificates import Certificate
from conformance.report import Report
from processes import LOOPBACK, Address, Weir, gateway_config, url

ACCESS_KEY, SECRET_KEY, REGION = "test", "test", "us-east-1"
# In this order on one connection: some boto3 versions hang after an empty upload that got no 100 Continue.
OBJECTS = {
    "__init__.py": b"",
    "after-empty": b"x" * 100_000,
    "./report.txt": b"1",
    "a/./b": b"2",
    "a/../c": b"3",
    "a//b": b"4",
    "caf\u00e9 +%41;=&.txt": b"5",
}


class Store(BaseHTTPRequestHandler):
    """Keeps objects under their paths as sent."""

    protocol_version = "HTTP/1.1"
    objects: ClassVar[dict[str, bytes]] = {}

    def do_PUT(self) -> None:
        self.objects[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
        self.respond(b"")

    def do_GET(self) -> None:
        self.respond(self.objects.get(self.path, b"missing"))

    def respond(self, body: bytes) -> None:
        is_signed = self.has_valid_signature()
        body = body if is_signed else b"<Error><Code>SignatureDoesNotMatch</Code></Error>"
        self.send_response(200 if is_signed else 403)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def has_valid_signature(self) -> bool:
        fields = dict(re.findall(r"(\w+)=([^, ]+)", self.headers["Authorization"]))
        signed = {name: self.headers.get(name, "") for name in fields["SignedHeaders"].split(";")}
        request = AWSRequest(self.command, f"http://{self.headers['Host']}{self.path}", signed)
        request.context["timestamp"] = self.headers["X-Amz-Date"]
        signer = S3SigV4Auth(Credentials(ACCESS_KEY, SECRET_KEY), "s3", REGION)
        text = signer.string_to_sign(request, signer.canonical_request(request))
        return bool(signer.signature(text, request) == fields["Signature"])

    def log_message(self, *_: Any) -> None:
        pass


def round_trips(address: Address) -> dict[str, str]:
    """The fault of each object that cannot be stored and read again."""
    config = Config(read_timeout=10, retries={"total_max_attempts": 1}, s3={"addressing_style": "path"}, proxies={})
    keys = {"aws_access_key_id": ACCESS_KEY, "aws_secret_access_key": SECRET_KEY}
    client = boto3.client("s3", REGION, endpoint_url=url(address), config=config, **keys)
    faults = {}
    Store.objects.clear()
    for key, body in OBJECTS.items():
        try:
            client.put_object(Bucket="bucket", Key=key, Body=body)
        except (BotoCoreError, ClientError) as error:
            faults[key] = str(error)
    for key, body in OBJECTS.items():
        if key not in faults and client.get_object(Bucket="bucket", Key=key)["Body"].read() != body:
            faults[key] = "the content differs"
    client.close()
    return faults


def run(report: Report, certificate: Certificate) -> None:
    with ThreadingHTTPServer((LOOPBACK, 0), Store) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        address = (LOOPBACK, server.server_port)
        report.equal("boto3 without the gateway", round_trips(address), {})
        with Weir(gateway_config(address)) as weir:
            faults = round_trips(weir.address)
        for key in OBJECTS:
            report.check(f"boto3: the object {key!r}", key not in faults, faults.get(key, ""))
        server.shutdown()
