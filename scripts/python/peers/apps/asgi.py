"""An application on Starlette. uvicorn believes a proxy on its own machine."""

import asyncio
import hashlib
from collections import defaultdict
from collections.abc import AsyncIterator
from pathlib import Path

from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.middleware.cors import CORSMiddleware
from starlette.requests import Request
from starlette.responses import JSONResponse, RedirectResponse, Response, StreamingResponse
from starlette.routing import Mount, Route, WebSocketRoute
from starlette.websockets import WebSocket

received: dict[str, int] = defaultdict(int)
events: dict[str, asyncio.Queue[None]] = defaultdict(asyncio.Queue)

outcomes: dict[str, object] = {}


async def seen(request: Request) -> Response:
    body = await request.body()
    query = request.scope["query_string"]
    return JSONResponse(
        {
            "method": request.method,
            "target": (request.scope["raw_path"] + (b"?" + query if query else b"")).decode(),
            "url": str(request.url),
            "client": request.client.host if request.client else None,
            "length": len(body),
            "sha256": hashlib.sha256(body).hexdigest(),
            "fields": sorted(request.headers.items()),
        }
    )


async def cookies(_: Request) -> Response:
    response = Response()
    response.set_cookie("a", "1", expires="Wed, 18 May 2033 03:33:20 GMT", httponly=True)
    response.set_cookie("b", "2", path="/cookies", samesite="lax")
    response.set_cookie("c", "", secure=True)
    return response


async def relative(_: Request) -> Response:
    return RedirectResponse("/seen?from=relative", 302)


async def absolute(request: Request) -> Response:
    return RedirectResponse(request.url_for("seen"))


async def status(request: Request) -> Response:
    code = request.path_params["code"]
    return Response("" if code in (204, 304) else f"{code}\n", code, {"ETag": '"v1"'})


async def stream(_: Request) -> Response:
    return StreamingResponse((b"%05d\n" % number * 100 for number in range(100)), media_type="text/plain")


async def upload(request: Request) -> Response:
    """Says how much has come, also while it comes."""
    name = request.path_params["name"]
    if request.method == "POST":
        async for block in request.stream():
            received[name] += len(block)
    return JSONResponse(received[name])


async def feed(request: Request) -> Response:
    """Server-sent events: one at once, and another for each POST."""
    name = request.path_params["name"]
    if request.method == "POST":
        events[name].put_nowait(None)
        return JSONResponse(None)

    async def run() -> AsyncIterator[str]:
        for number in range(4):
            yield f"data: {number}\n\n"
            await events[name].get()

    return StreamingResponse(run(), media_type="text/event-stream")


async def limited(request: Request) -> Response:
    """What a gateway answers before this does."""
    await request.body()
    return Response("", 429)


async def page(_: Request) -> Response:
    return Response(Path(__file__).with_name("page.html").read_bytes(), media_type="text/html")


async def found(request: Request) -> Response:
    """Keeps what a page in a browser found, for whoever asks."""
    if request.method == "POST":
        outcomes.update(await request.json())
    return JSONResponse(outcomes)


async def echo(socket: WebSocket) -> None:
    """What the server knows of the handshake, then every message as it came."""
    wanted = socket.scope["subprotocols"]
    await socket.accept(wanted[-1] if wanted else None)
    await socket.send_json(
        {
            "url": str(socket.url),
            "client": socket.client.host if socket.client else None,
            "cookie": socket.headers.get("cookie"),
            "origin": socket.headers.get("origin"),
        }
    )
    while (message := await socket.receive())["type"] == "websocket.receive":
        if message.get("text") == "close":
            await socket.close(4001, "as asked")
            return
        if (text := message.get("text")) is not None:
            await socket.send_text(text)
        else:
            await socket.send_bytes(message["bytes"])


METHODS = ["GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"]
application = Starlette(
    routes=[
        Route("/seen", seen, methods=METHODS),
        Route("/seen/{rest:path}", seen, methods=METHODS, name="seen_below"),
        Route("/cookies", cookies),
        Mount("/redirect", routes=[Route("/relative", relative), Route("/absolute", absolute)]),
        Route("/status/{code:int}", status, methods=["GET", "POST"]),
        Route("/stream", stream),
        Route("/upload/{name}", upload, methods=["GET", "POST"]),
        Route("/events/{name}", feed, methods=["GET", "POST"]),
        Route("/limited", limited, methods=["GET", "POST"]),
        Route("/page", page),
        Route("/found", found, methods=["GET", "POST"]),
        WebSocketRoute("/socket", echo),
    ],
    middleware=[Middleware(CORSMiddleware, allow_origins=["*"], allow_methods=["PUT"], expose_headers=["ETag"])],
)
