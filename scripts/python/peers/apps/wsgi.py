"""An application on Flask, told that it is behind a proxy as Flask's documentation says."""

import hashlib
import json
import queue
from collections import defaultdict
from collections.abc import Iterator

from flask import Flask, Response, redirect, request, url_for
from werkzeug.middleware.proxy_fix import ProxyFix

received: dict[str, int] = defaultdict(int)
events: dict[str, queue.Queue[None]] = defaultdict(queue.Queue)


def seen() -> Response:
    body = request.get_data()
    fields = sorted((name.lower(), value) for name, value in request.headers.items())
    return answer(
        {
            "method": request.method,
            "target": request.environ["RAW_URI"],
            "url": request.url,
            "client": request.remote_addr,
            "length": len(body),
            "sha256": hashlib.sha256(body).hexdigest(),
            "fields": fields,
        }
    )


def answer(value: object) -> Response:
    return Response(json.dumps(value), mimetype="application/json")


def cookies() -> Response:
    response = Response("")
    response.set_cookie("a", "1", expires=2_000_000_000, httponly=True)
    response.set_cookie("b", "2; x", path="/cookies", samesite="Lax")
    response.set_cookie("c", "", secure=True)
    return response


def relative() -> Response:
    response = redirect("/seen?from=relative")
    response.autocorrect_location_header = False
    return response  # type: ignore[return-value]


def absolute() -> Response:
    return redirect(url_for("seen", _external=True, value="a b"), 307)  # type: ignore[return-value]


def status(code: int) -> Response:
    response = Response("" if code in (204, 304) else f"{code}\n", code)
    response.set_etag("v1")
    return response


def stream() -> Response:
    return Response((b"%05d\n" % number * 100 for number in range(100)), mimetype="text/plain")


def upload(name: str) -> Response:
    """Says how much has come, also while it comes."""
    if request.method == "POST":
        while block := request.stream.read(1):
            received[name] += len(block)
    return answer(received[name])


def feed(name: str) -> Response:
    """Server-sent events: one at once, and another for each POST."""
    if request.method == "POST":
        events[name].put(None)
        return answer(None)

    def run() -> Iterator[str]:
        yield "data: 0\n\n"
        for number in range(1, 4):
            events[name].get()
            yield f"data: {number}\n\n"

    return Response(run(), mimetype="text/event-stream")


METHODS = ["GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"]
application = Flask(__name__)
application.add_url_rule("/seen", "seen", seen, methods=METHODS, provide_automatic_options=False)
application.add_url_rule("/seen/<path:_>", "seen_below", lambda _: seen(), methods=METHODS)
application.add_url_rule("/cookies", "cookies", cookies)
application.add_url_rule("/redirect/relative", "relative", relative)
application.add_url_rule("/redirect/absolute", "absolute", absolute)
application.add_url_rule("/status/<int:code>", "status", status, methods=["GET", "POST"])
application.add_url_rule("/stream", "stream", stream)
application.add_url_rule("/upload/<name>", "upload", upload, methods=["GET", "POST"])
application.add_url_rule("/events/<name>", "feed", feed, methods=["GET", "POST"])
application.wsgi_app = ProxyFix(application.wsgi_app, x_for=1, x_proto=1, x_host=1, x_prefix=1)  # type: ignore[method-assign]
