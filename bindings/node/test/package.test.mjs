import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { describe, test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { build } from "esbuild";

import { directory } from "../../../tests/lib/node/process.mjs";
import { startClient } from "./support.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const read = (...path) => readFileSync(join(...path), "utf8");
const { agent } = await startClient();
// From Node.js 22 on, npm and tsc leave a compile cache in $TMPDIR.
const env = { ...process.env, MUSTER_SOCKET: agent.socket, TMPDIR: directory() };

async function run(cwd, program, ...words) {
  const running = promisify(execFile)(program, words, { cwd, env, timeout: 300_000 });
  const { stdout } = await running.catch((error) => assert.fail(error.message + error.stdout));
  return stdout;
}

/** The URL of a git repository with the package's sources, including uncommitted changes. */
async function repository() {
  const path = directory();
  const filter = (source) => !["node_modules", "dist"].includes(basename(source));
  cpSync(root, join(path, "bindings/node"), { recursive: true, filter });
  const author = ["-c", "user.name=Test", "-c", "user.email=test@example.com"];
  await run(path, "git", "init");
  await run(path, "git", "add", ".");
  await run(path, "git", ...author, "commit", "--no-gpg-sign", "--message=Sources");
  return `file://${path}`;
}

describe("the package", { concurrency: true }, () => {
  test("has the types of the API description; if not, run `npm run generate`", async () => {
    const generated = await run(root, "node", "scripts/generate.mjs", "--print");
    assert.ok(generated === read(root, "src/api.ts"));
  });

  test("installs as the README says, for ESM, CommonJS, TypeScript and bundles", async () => {
    const app = directory();
    const write = (name, text) => writeFileSync(join(app, name), text);
    const [, commands] = /```sh\n(.*?)```/s.exec(read(root, "README.md"));
    const settings = ["npm_config_prefer_offline=true", "npm_config_audit=false"];
    write("package.json", "{}");
    await run(app, "env", `REPOSITORY=${await repository()}`, ...settings, "sh", "-ec", commands);
    for (const name of ["LICENSE-APACHE", "LICENSE-MIT"]) {
      // They are copies, because `npm pack` omits symbolic links.
      assert.equal(read(app, "node_modules/muster-cluster", name), read(root, "../..", name));
    }
    write("common.cts", `
      import muster = require("muster-cluster");
      export = () => muster.connect().then((client) => client.member("n9"));`);
    write("main.mts", `
      import { Refused, type api, connect } from "muster-cluster";
      import failInCommonJs from "./common.cjs";
      const client = await connect();
      const member: api.Member = await client.member("n1");
      await using lock = await client.lock("packed");
      // @ts-expect-error A token is not a number.
      const token: number = lock.token;
      const error: unknown = await failInCommonJs().catch((thrown: unknown) => thrown);
      console.log(member.name, typeof token, error instanceof Refused);`);
    write("streams.mts", `
      import { type Events, type WatchOptions, type api, connect } from "muster-cluster";
      const client = await connect();
      // Only the streams of services have the events of endpoints in their type.
      type Others = api.Event | api.ShardEvent | api.Reset;
      const options: WatchOptions = {};
      const streams: Events[] = [await client.watch(), await client.watch(options)];
      for await (const event of streams[0]) event satisfies Others;
      for await (const event of await client.watch({ types: ["app-down"] })) event satisfies Others;
      for await (const event of await client.watchServices("web")) {
        if (event.type !== "reset") event.endpoint satisfies api.Endpoint;
      }
      for await (const event of await client.watchServices("web", { types: ["member-dead"] })) {
        if (event.type === "member-dead") event.silence satisfies string | undefined;
      }`);
    const tsc = [join(root, "node_modules/typescript/bin/tsc"), "--strict", "--module", "node16"];
    const types = ["--typeRoots", join(root, "node_modules/@types"), "--types", "node"];
    const target = ["--target", "es2022", "--lib", "es2022", "--skipDefaultLibCheck"];
    await run(app, "node", ...tsc, ...types, ...target, "main.mts", "streams.mts");
    assert.equal(await run(app, "node", "main.mjs"), "n1 bigint true\n");
    write("mixed.mjs", `
      import { Refused } from "muster-cluster";
      import failInCommonJs from "./common.cjs";
      failInCommonJs().catch((error) => console.log(error instanceof Refused));`);
    for (const [format, name] of [["esm", "bundle.mjs"], ["cjs", "bundle.cjs"]]) {
      const [entryPoints, outfile] = [[join(app, "mixed.mjs")], join(directory(), name)];
      await build({ entryPoints, outfile, format, bundle: true, platform: "node" });
      assert.equal(await run(app, "node", outfile), "true\n");
    }
  });

  const handles = {
    lock: 'const it = await client.lock("alive"); close = () => it.release()',
    app: 'const it = await client.attach("alive"); close = () => it.close()',
    inbox: 'const it = await client.inbox("alive", () => {}); close = () => it.close()',
    stream: "close = (await client.watch()).close",
    "member list": "const it = await client.liveMembers(); close = () => it.close()",
    "endpoint list": 'const it = await client.liveService("alive"); close = () => it.close()',
    worker: `const work = (shard) => once(shard.signal, "abort");
      const it = await client.joinShards("alive", { count: 1, work, answers: { a() {} } });
      close = () => it.close()`,
  };
  for (const [name, code] of Object.entries(handles)) {
    test(`keeps the process alive until its ${name} is closed, and no longer`, async () => {
      // The timer does not keep the process alive, so it fires only if something else does.
      const script = `
        import { once } from "node:events";
        import { connect } from "muster-cluster";
        const client = await connect();
        let close;
        await client.status();
        ${code};
        setTimeout(async () => {
          await close();
          // A socket is closed at the end of a turn of the event loop.
          for (let turn = 0; turn < 2; turn++) await new Promise(setImmediate);
          process.stderr.unref();
          console.log("closed", process.getActiveResourcesInfo());
        }, 100).unref();`;
      assert.equal(await run(root, "node", "--input-type=module", "-e", script), "closed []\n");
    });
  }
});
