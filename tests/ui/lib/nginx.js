// A real nginx in front of an agent, with the configuration from docs/ui.md.

import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import net from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";

import { directory, start, terminate } from "../../lib/node/process.mjs";
import { until } from "../../lib/node/wait.mjs";

const MANUAL = new URL("../../../docs/ui.md", import.meta.url);

/** Serves the agent at `origin` under `/muster/`. */
export async function startNginx(origin) {
  const folder = directory();
  // nginx cannot pick a free port, so a port is forwarded to its socket.
  const socket = join(folder, "socket");
  const server = net.createServer((client) => {
    pipeline(client, net.connect(socket), client, () => {});
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address();
  const [, example] = /```nginx\n(.*?)```/s.exec(readFileSync(MANUAL, "utf8"));
  // Without a password, only the agent keeps other sites out.
  const location = example.replace("http://127.0.0.1:7980", origin).replace(/auth_basic.*/g, "");
  const kinds = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
  const config = `
    daemon off; master_process off; pid nginx.pid; events {}
    http {
      ${kinds.map((kind) => `${kind}_temp_path temp;`).join(" ")}
      log_format brief "$request_uri $upstream_status";
      access_log access.log brief;
      server {
        listen unix:${socket};
        ${location}
      }
    }`;
  writeFileSync(join(folder, "nginx.conf"), config);
  const command = ["nginx", "-p", folder, "-c", "nginx.conf", "-e", "error.log"];
  const child = start(command, ["ignore", "ignore", "inherit"]);
  await until("nginx to start", () => existsSync(join(folder, "nginx.pid")));
  return {
    port,
    /** Waits for a request, and returns the status of the agent's response. */
    statusOf(path) {
      return until(`nginx to log ${path}`, () => {
        const lines = readFileSync(join(folder, "access.log"), "utf8").split("\n");
        return Number(lines.find((line) => line.startsWith(`${path} `))?.split(" ")[1]);
      });
    },
    async stop() {
      server.close();
      await terminate(child);
    },
  };
}
