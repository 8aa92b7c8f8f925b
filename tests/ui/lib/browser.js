// Chromium, and pages that record everything that must not happen.

import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";

import { chromium } from "playwright-core";

import { directory } from "../../lib/node/process.mjs";
import { PATIENCE_MS } from "../../lib/node/wait.mjs";

/** Starts $MUSTER_CHROMIUM, or the `chromium` on the PATH. */
export function launch() {
  const candidates = process.env.PATH.split(delimiter).map((folder) => join(folder, "chromium"));
  const executablePath = process.env.MUSTER_CHROMIUM ?? candidates.find(existsSync);
  if (!executablePath) throw new Error("chromium is missing: install it, or set MUSTER_CHROMIUM");
  const args = ["--disable-gpu", "--disable-quic", "--disable-background-networking"];
  // Browsers send fewer headers to a host name without TLS than to a loopback address.
  args.push("--host-resolver-rules=MAP *.test 127.0.0.1", "--no-proxy-server");
  // Chromium leaves sockets, caches and a crash database outside its profile.
  const [home, env] = [directory(), { ...process.env }];
  for (const name of ["TMPDIR", "HOME", "XDG_CONFIG_HOME", "XDG_CACHE_HOME"]) env[name] = home;
  return chromium.launch({ executablePath, args, env, timeout: PATIENCE_MS });
}
