/** These tests add members whose machines cannot follow the cluster, which must keep working. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { failure } from "./cluster.ts";
import { Bank, BankWithFee, BankWithRetroactiveFee } from "./machines.ts";
import { VirtualMembers } from "./virtual_members.ts";
import { addressOf } from "./virtual_options.ts";

const DEPOSIT = { account: "ann", cents: 10 };

class BankWithoutOldRule extends BankWithRetroactiveFee {
  version = 2;
}

/** Starts a cluster of the voters `names`, to which the member n can be added. */
async function clusterOf(seed, names, Machine) {
  const releases = {};
  const members = new VirtualMembers(seed, names, (name) => new (releases[name] ?? Machine)());
  const options = names.length === 1 ? { bootstrap: true } : {};
  await members.startAll(options);
  const peers = [...names, "n"].map((name) => ({ name, address: addressOf(name) }));
  const call = (use) => members.settle(use(members.running.a.node));
  return {
    members,
    call,
    add: () => call((node) => node.addMember("n", addressOf("n"))),
    roleOfNew: () => members.running.a.node.status().members.find(({ name }) => name === "n")?.role,
    async deploy(name, Release) {
      releases[name] = Release;
      if (members.running[name]?.failure) members.kill(name);
      else if (members.running[name]) await members.stop(name);
      await members.start(name, name === "n" ? { peers, bootstrap: false } : options);
    },
  };
}

for (const names of ["a", "abc"]) {
  for (const commands of [0, 1]) {
    Deno.test(`${names} with ${commands} commands refuses a member with an older machine`, async () => {
      const { members, call, add, roleOfNew, deploy } = await clusterOf(1, names, BankWithFee);
      if (commands > 0) await call((node) => node.propose(DEPOSIT));
      await deploy("n", Bank);
      for (const name of names) {
        const adding = members.settle(members.running[name].node.addMember("n", addressOf("n")));
        await failure(adding, "unsupported_version", "n knows only version 1");
      }
      assertEquals(roleOfNew(), undefined);
      assert(members.lines.some((line) => /Deploy the newer release.* node=n/.test(line)));
      await call((node) => node.propose(DEPOSIT));
      await deploy("n", BankWithFee);
      assertEquals(await add(), "voter");
    });
  }
}

Deno.test("before upgrade, a member with the previous machine becomes a voter", async () => {
  const { call, add, deploy } = await clusterOf(2, "a", Bank);
  await call((node) => node.propose(DEPOSIT));
  await deploy("a", BankWithFee);
  await deploy("n", Bank);
  assertEquals(await add(), "voter");
});

Deno.test("an older machine whose version is not learnt at admission stays a learner", async () => {
  const { members, call, add, roleOfNew, deploy } = await clusterOf(3, "a", BankWithFee);
  await call((node) => node.propose(DEPOSIT));
  const { caller } = members.running.a.member.node.process;
  const original = caller.call.bind(caller);
  caller.call = (address, method, ...rest) =>
    method === "app.version"
      ? Promise.reject(new TrilogError("unavailable", "Cannot connect: test"))
      : original(address, method, ...rest);
  await deploy("n", Bank);
  assertEquals([await add(), roleOfNew()], ["learner", "learner"]);
  assertEquals(members.running.n.failure?.code, "unsupported_version");
  await call((node) => node.removeMember("n"));
});

for (const Release of [BankWithRetroactiveFee, BankWithoutOldRule]) {
  for (const seed of [1, 2]) {
    Deno.test(`a learner that diverges under ${Release.name} never votes (seed ${seed})`, async () => {
      const { members, call, add, roleOfNew, deploy } = await clusterOf(seed, "a", Bank);
      await call((node) => node.propose(DEPOSIT));
      await deploy("a", Release);
      await call((node) => node.upgrade());
      await deploy("n", Release);
      assertEquals(await add(), "learner");
      const { code, message } = members.running.n.failure;
      assertEquals(code, "diverged");
      assertStringIncludes(message, "differs from that of a. This member does not vote yet");
      assert(!message.includes("Start it again"), message);
      assert(members.lines.some((line) => line.includes("diverged=n")));

      // A supervisor keeps restarting it.
      for (let restarts = 0; restarts < 8; restarts += 1) {
        await deploy("n", Release).catch((error) => assertEquals(error.code, "diverged"));
        await members.run(300 * restarts);
        await call((node) => node.propose(DEPOSIT));
        assertEquals(roleOfNew(), "learner");
      }

      // The manual gives this recovery.
      await call((node) => node.removeMember("n"));
      if (members.running.n) members.kill("n");
      await call((node) => node.snapshot());
      await call((node) => node.propose(DEPOSIT));
      await call((node) => node.snapshot());
      members.wipe("n");
      await deploy("n", Release);
      assertEquals(await add(), "voter");
      await call((node) => node.propose(DEPOSIT));
      await members.run(5_000);
      assert(members.all.every(({ node }) => node.status().isRunning));
    });
  }
}

for (const names of ["a", "abc"]) {
  Deno.test(`under load, ${names} promotes a correct learner, and no other`, async () => {
    const { members, add, deploy } = await clusterOf(4, names, Bank);
    const load = members.startLoad(() => DEPOSIT, 20);
    await members.run(200);
    await deploy("n", BankWithRetroactiveFee);
    assertEquals(await add(), "learner");
    await deploy("n", Bank);
    assertEquals(await add(), "voter");
    load.stop();
  });
}

Deno.test("a learner that has the log votes only after its state has been confirmed", async () => {
  const { members, call, add, deploy } = await clusterOf(6, "a", Bank);
  await call((node) => node.propose(DEPOSIT));
  await deploy("n", Bank);
  const { confirmation } = members.running.n.member;
  confirmation.check = () => {};
  assertEquals([await add(), await add()], ["learner", "learner"]);
  assertEquals(members.lines.filter((line) => line.includes("stays a learner")).length, 1);
  delete confirmation.check;
  assertEquals(await add(), "voter");
});

Deno.test("a cluster without commands takes the version of its first command", async () => {
  const { members, call, deploy } = await clusterOf(5, "a", Bank);
  // This node only waits. Its timers keep the time running while the other one is down.
  await deploy("n", BankWithFee);
  await deploy("a", BankWithFee);
  assertEquals(await call((node) => node.propose(DEPOSIT)), { balance: 9, receipt: 1 });
  assertEquals(members.running.a.node.status().version, 2);
  await failure(deploy("a", Bank), "unsupported_version", "the cluster is at version 2");
});

for (const seed of [1, 2, 3]) {
  Deno.test(`a member that has lost its disk is a follower only once it votes (seed ${seed})`, async () => {
    const { members, call } = await clusterOf(seed, "abc", Bank);
    await call((node) => node.propose(DEPOSIT));
    members.kill("c");
    members.wipe("c");
    await members.start("c");
    const { node } = members.running.c;
    const { replicaId } = members.running.c.member.node.status();
    const roles = [];
    for (let ms = 0; ms < 20_000 && roles.at(-1) !== "follower"; ms += 1) {
      const { role } = node.status();
      if (role !== roles.at(-1)) roles.push(role);
      if (role !== "follower") await members.run(1);
    }
    assertEquals(roles, ["joining", "learner", "follower"]);
    const { members: listed } = members.running.a.member.node.status();
    assertEquals(listed.find((member) => member.replicaId === replicaId)?.role, "voter");
  });
}
