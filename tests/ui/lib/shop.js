// The example cluster of the tests and the pictures: an online shop in three zones.

import { Cluster } from "../../lib/node/cluster.mjs";
import { until } from "../../lib/node/wait.mjs";

export const SHARDS = 12;

/**
 * Starts the voters `db-1` to `db-3`, and `web-1` to `web-N`, in the zones `a`, `b` and `c`.
 * With five `voters`, two of the web members vote too.
 * `web-2` holds the lock `scheduler`, and `web-1` waits for it. The first three web members are
 * the workers of the shard group `orders`.
 */
export async function startShop(webs = 3, flags = [], voters = 3) {
  const cluster = new Cluster(["--voters", `${voters}`, ...flags]);
  const zone = (number) => "abc"[(number - 1) % 3];
  for (const number of [1, 2, 3]) {
    const agent = await cluster.add(`db-${number}`, zone(number), "--tag", "role=db");
    await agent.serve("postgres", 5432, "--tag", number === 1 ? "primary" : "replica");
  }
  await cluster.settled(3);
  for (let number = 1; number <= webs; number++) {
    const tags = ["--tag", "role=web", "--tag", "version=2.4.1"];
    const agent = await cluster.add(`web-${number}`, zone(number), ...tags);
    await agent.serve("web", 8080, "--tag", "v2");
    if (number <= 3) agent.work("orders", SHARDS);
  }
  const lock = () => cluster.first.get("/v1/locks/scheduler");
  cluster.agent("web-2").lock("scheduler", "web-2:9000");
  await until("the lock's holder", async () => (await lock()).state === "held");
  cluster.agent("web-1").lock("scheduler", "web-1:9000");
  await until("the lock's waiter", async () => (await lock()).waiting === 1);
  await balanced(cluster, 3);
  await cluster.settled(voters);
  return cluster;
}

/** Waits until the shards of `orders` are spread evenly over this many workers. */
export function balanced(cluster, workers) {
  return until(`${workers} workers to own the shards`, async () => {
    const group = await cluster.first.get("/v1/shards/orders");
    return group.workers.filter((worker) => worker.shards === SHARDS / workers).length === workers;
  });
}

/** Kills the hosts of the zone `b`, which has a voter, the lock's holder and a worker. */
export async function failZone(cluster) {
  const { members } = await cluster.first.get("/v1/members?tag.zone=b");
  const names = members.map((member) => member.name);
  for (const name of names) await cluster.monitored(name);
  await Promise.all(names.map((name) => cluster.agent(name).kill()));
  for (const name of names) await cluster.first.sees(name, "dead");
  await until("the lock to move", async () => {
    const { holder } = await cluster.first.get("/v1/locks/scheduler");
    return holder.member === "web-1";
  });
  await balanced(cluster, 2);
}
