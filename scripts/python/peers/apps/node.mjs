// An application on Node.js alone. It learns the client's address and URL from the fields that Express takes with
// `trust proxy`. Arguments: port, seconds that a connection may be idle, and `h2` to speak HTTP/2 alone.
import { createHash } from 'node:crypto';
import http from 'node:http';
import http2 from 'node:http2';

const [port, idle, protocol] = process.argv.slice(2);
const received = new Map();
const feeds = new Map();

function json(response, value) {
  const body = JSON.stringify(value);
  response.writeHead(200, { 'Content-Type': 'application/json', 'Content-Length': Buffer.byteLength(body) });
  response.end(body);
}

const fieldsOf = ({ rawHeaders }) =>
  rawHeaders
    .flatMap((name, at) => (at % 2 ? [] : [[name.toLowerCase(), rawHeaders[at + 1]]]))
    .filter(([name]) => !name.startsWith(':'))
    .sort();

const baseOf = ({ headers }) =>
  `${headers['x-forwarded-proto'] ?? 'http'}://${headers['x-forwarded-host'] ?? headers.host ?? headers[':authority']}`;

async function seen(request, response) {
  const digest = createHash('sha256');
  let length = 0;
  for await (const block of request) {
    digest.update(block);
    length += block.length;
  }
  const { method, url, headers, socket } = request;
  json(response, {
    method,
    target: url,
    url: baseOf(request) + url,
    client: headers['x-forwarded-for']?.split(', ').at(-1) ?? socket.remoteAddress,
    length,
    sha256: digest.digest('hex'),
    fields: fieldsOf(request),
  });
}

const paths = {
  seen,
  cookies(_, response) {
    response.setHeader('Set-Cookie', ['a=1; Expires=Wed, 18 May 2033 03:33:20 GMT; HttpOnly', 'b=2; Path=/cookies', 'c=']);
    response.end();
  },
  redirect(request, response, kind) {
    response.writeHead(302, { Location: (kind === 'absolute' ? baseOf(request) : '') + '/seen?from=redirect' });
    response.end();
  },
  status(_, response, code) {
    response.writeHead(Number(code), { ETag: '"v1"' });
    response.end(['204', '304'].includes(code) ? undefined : `${code}\n`);
  },
  stream(_, response) {
    for (let number = 0; number < 100; number++) response.write(`${number}\n`.repeat(100));
    response.end();
  },
  // Says how much has come, also while it comes.
  async upload(request, response, name) {
    if (request.method === 'POST') {
      for await (const block of request) received.set(name, (received.get(name) ?? 0) + block.length);
    }
    json(response, received.get(name) ?? 0);
  },
  // Server-sent events: one at once, and another for each POST.
  events(request, response, name) {
    if (request.method === 'POST') {
      const feed = feeds.get(name);
      feed.number += 1;
      feed.response.write(`data: ${feed.number}\n\n`);
      return json(response, null);
    }
    response.writeHead(200, { 'Content-Type': 'text/event-stream' });
    response.write('data: 0\n\n');
    feeds.set(name, { response, number: 0 });
  },
  // Sends back each piece of the request when it comes.
  echo(request, response) {
    response.writeHead(200, { 'Content-Type': 'application/octet-stream' });
    response.flushHeaders();
    request.pipe(response);
  },
  hints(_, response) {
    response.writeEarlyHints({ link: '</style.css>; rel=preload; as=style' });
    response.end('page\n');
  },
  trailers(_, response) {
    response.writeHead(200, { Trailer: 'X-Checksum', 'Content-Type': 'text/plain' });
    response.write('body\n');
    response.addTrailers({ 'X-Checksum': 'abc' });
    response.end();
  },
};

async function handle(request, response) {
  // `server.close` closes only idle connections. A busy one would keep the process alive for as long as it is reused.
  if (!server.listening) response.setHeader('Connection', 'close');
  const [, name, rest] = request.url.split('?')[0].split('/');
  const answer = paths[name];
  if (!answer) return response.writeHead(404).end();
  try {
    await answer(request, response, rest);
  } catch {
    // The client went away within its request.
    response.destroy();
  }
}

const server = (protocol === 'h2' ? http2 : http).createServer(handle);
server.keepAliveTimeout = Number(idle) * 1000;
server.listen(Number(port), '127.0.0.1');
// A graceful shutdown, for rolling restarts. SIGTERM ends the process at once.
process.on('SIGUSR2', () => server.close(() => process.exit()));
