// A real nginx in front of an agent, with the configuration from docs/ui.md.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import net from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { terminate, WITH_PARENT } from "./cluster.js";
import { until } from "./wait.js";

const MANUAL = new URL("../../../docs/ui.md", import.meta.url);

/** The options of a browser context that nginx admits. */
export const SIGNED_IN = { httpCredentials: { username: "operator", password: "test" } };

/** Serves the agent at `origin` under `/muster/`. */
export async function startNginx(origin) {
  const folder = mkdtempSync(join(tmpdir(), "muster-nginx-"));
  // nginx inherits the socket, so no other process can take the port.
  const server = net.createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address();
  const { username, password } = SIGNED_IN.httpCredentials;
  writeFileSync(join(folder, "muster.htpasswd"), `${username}:{PLAIN}${password}\n`);
  const [, example] = /```nginx\n(.*?)```/s.exec(readFileSync(MANUAL, "utf8"));
  const location = example.replace("http://127.0.0.1:7980", origin).replace("/etc/nginx", folder);
  const kinds = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
  const config = `
    daemon off; master_process off; pid nginx.pid; events {}
    http {
      ${kinds.map((kind) => `${kind}_temp_path temp;`).join(" ")}
      log_format brief "$request_uri $upstream_status";
      access_log access.log brief;
      server {
        listen 127.0.0.1:${port};
        ${location}
      }
    }`;
  writeFileSync(join(folder, "nginx.conf"), config);
  const [command, ...args] = [...WITH_PARENT, "nginx", "-p", folder, "-c", "nginx.conf"];
  const env = { PATH: `${process.env.PATH}:/usr/sbin`, NGINX: "3;" };
  const stdio = ["ignore", "ignore", "inherit", server._handle.fd];
  const child = spawn(command, [...args, "-e", "error.log"], { env, stdio });
  server.close();
  return {
    port,
    /** Waits for a request that nginx has forwarded, and returns the status of the response. */
    statusOf(path) {
      return until(`nginx to log ${path}`, () => {
        const lines = readFileSync(join(folder, "access.log"), "utf8").split("\n");
        const statuses = lines.filter((line) => line.startsWith(`${path} `));
        return statuses.map((line) => Number(line.split(" ")[1])).find(Boolean);
      });
    },
    async stop() {
      await terminate(child);
      rmSync(folder, { recursive: true, force: true });
    },
  };
}
