/** These tests check the test harness and the network links that tests can cut. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { encode } from "@std/msgpack";
import { eventually, freePort, RunningProcess, sleep } from "../../../tools/harness/harness.ts";
import { Links } from "../../../lib/verify/chaos/links.ts";

/** Connects to `address` as node a would, with a first frame that names the node. */
async function dial(address: string): Promise<Deno.Conn> {
  const payload = encode(["trilog", 1, null, null, "a", 0, 0, "", null]);
  const frame = new Uint8Array(4 + payload.length);
  new DataView(frame.buffer).setUint32(0, payload.length);
  frame.set(payload, 4);
  const [hostname, port] = address.split(":");
  const connection = await Deno.connect({ hostname, port: Number(port) });
  await connection.write(frame);
  return connection;
}

/** Collects the bytes that arrive on a connection. */
class Receiver {
  bytes: number[] = [];
  ended = false;

  constructor(readonly connection: Deno.Conn) {
    void this.listen();
  }

  private async listen(): Promise<void> {
    const buffer = new Uint8Array(1024);
    try {
      while (true) {
        const count = await this.connection.read(buffer);
        if (count === null) break;
        this.bytes.push(...buffer.subarray(0, count));
      }
    } catch {
      // A connection reset also counts as the end of the stream.
    }
    this.ended = true;
  }

  async waitForByte(byte: number): Promise<void> {
    await eventually(`byte ${byte}`, () => this.bytes.includes(byte), 5_000);
  }
}

Deno.test("a cut link holds data in the cut direction, passes the other direction, and delivers when healed", async () => {
  const node = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const links = new Links();
  const dialled = await dial(links.add("b", node.addr.port));
  const accepted = await node.accept();
  const atNode = new Receiver(accepted);
  const atDialler = new Receiver(dialled);
  await dialled.write(Uint8Array.of(201));
  await atNode.waitForByte(201);

  links.cut("a", "b");
  await dialled.write(Uint8Array.of(202));
  await accepted.write(Uint8Array.of(203));
  await atDialler.waitForByte(203);
  await sleep(50);
  assert(!atNode.bytes.includes(202), "nothing passes a cut link");

  links.separate(["a"], ["b"]);
  await accepted.write(Uint8Array.of(204));
  await sleep(50);
  assert(!atDialler.bytes.includes(204), "nothing passes the other way either");

  links.heal();
  await atNode.waitForByte(202);
  await atDialler.waitForByte(204);
  accepted.close();
  await eventually("the end of the other side", () => atDialler.ended, 5_000);
  dialled.close();
  node.close();
  await links.close();
});

Deno.test("a new connection over a cut link reaches no server until the link is healed", async () => {
  const node = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const links = new Links();
  const address = links.add("b", node.addr.port);
  links.cut("a", "b");
  const dialled = await dial(address);
  const accepted = node.accept();
  let reached = false;
  void accepted.then(() => reached = true);
  await sleep(50);
  assertEquals(reached, false);
  links.heal();
  (await accepted).close();
  dialled.close();
  node.close();
  await links.close();
});

Deno.test("the proxy of a dead node closes incoming connections", async () => {
  const links = new Links();
  const dialled = await dial(links.add("b", freePort()));
  const ear = new Receiver(dialled);
  await eventually("the end", () => ear.ended, 5_000);
  dialled.close();
  await links.close();
});

Deno.test("tests can wait for a process's output, and can suspend, kill and terminate it", async () => {
  const script = 'echo one; echo two >&2; read line; echo "got $line"; sleep 100';
  const process = new RunningProcess("bash", ["-c", script]);
  await process.line("stdout", /^one$/);
  await process.line("stderr", /^two$/);
  await process.write("three\n");
  assertEquals((await process.line("stdout", /^got/)).text, "got three");
  await assertRejects(() => process.line("stdout", /never/, { timeoutMs: 30 }), Error, "never");
  process.signal("SIGSTOP");
  await process.dispose();
  assertEquals(process.exited, true);

  const other = new RunningProcess("bash", ["-c", "trap 'exit 7' TERM; echo up; read line"]);
  await other.line("stdout", /up/);
  other.signal("SIGTERM");
  await other.endInput();
  assertEquals(await other.status(), 7);
  await other.dispose();
});
