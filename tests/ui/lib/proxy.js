// A reverse proxy in front of an agent, whose connections a test can break.

import { once } from "node:events";
import { readFile } from "node:fs/promises";
import http from "node:http";
import { basename, extname, join } from "node:path";

const POLICY =
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
  "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";

const TYPES = {
  ".html": "text/html; charset=utf-8",
  ".css": "text/css",
  ".js": "text/javascript",
  ".svg": "image/svg+xml",
};

/** Starts a server on a free loopback port. */
export async function listen(handler) {
  const server = http.createServer(handler).listen(0, "127.0.0.1");
  await once(server, "listening");
  return {
    url: `http://127.0.0.1:${server.address().port}`,
    disconnect: () => server.closeAllConnections(),
    stop() {
      server.close();
      server.closeAllConnections();
    },
  };
}

/** Passes a request to the agent at `origin`. With MUSTER_UI_DIR, the page comes from there. */
export function forward(origin, path, request, response, socketPath) {
  if (process.env.MUSTER_UI_DIR && path.startsWith("/ui/")) {
    return sendFile(basename(path.slice("/ui/".length)) || "index.html", response);
  }
  const options = { headers: request.headers, agent: false, socketPath };
  const upstream = http.get(origin + path, options, (answer) => {
    response.writeHead(answer.statusCode, answer.headers).flushHeaders();
    answer.on("error", () => response.destroy()).pipe(response);
  });
  upstream.on("error", () => response.destroy());
  response.on("close", () => upstream.destroy());
}

async function sendFile(name, response) {
  const content = await readFile(join(process.env.MUSTER_UI_DIR, name)).catch(() => null);
  if (!content) return response.writeHead(404).end();
  const headers = { "content-type": TYPES[extname(name)], "content-security-policy": POLICY };
  response.writeHead(200, headers).end(content);
}

/** Serves an agent under `prefix`. `requests` has the path and the response of each request. */
export async function startProxy(agent, prefix = "") {
  const requests = [];
  let broken = false;
  const server = await listen((request, response) => {
    if (broken) return response.destroy();
    if (!request.url.startsWith(`${prefix}/`)) return response.writeHead(404).end();
    const path = request.url.slice(prefix.length);
    requests.push({ path, response });
    forward(agent.url, path, request, response, agent.tunnel);
  });
  return {
    url: server.url + prefix,
    requests,
    stop: server.stop,
    cut() {
      broken = true;
      server.disconnect();
    },
    restore() {
      broken = false;
    },
  };
}
