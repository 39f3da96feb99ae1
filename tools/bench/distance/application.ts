/**
 * This is the TypeScript application of `deno task bench distance`. It prints "ready", runs one case
 * when a line arrives, and prints how that has ended. `application.py` does the same in Python.
 */

import { toFileUrl } from "@std/path";
import type * as Library from "../../../lib/client/mod.ts";

const [checkout, kind, name, address, caFile, tokenFile] = Deno.args;
const { Client }: typeof Library = await import(toFileUrl(`${checkout}/lib/client/mod.ts`).href);
const options = {
  bootstrap: [address],
  tlsCa: Deno.readTextFileSync(caFile),
  token: Deno.readTextFileSync(tokenFile).trim(),
};

async function prepare(): Promise<() => Promise<unknown>> {
  const client = await Client.connect(options);
  if (kind === "steps") {
    const workflow = client.workflow<number, number>(name);
    const job = await workflow.add(1);
    return () => {
      workflow.process(async (job) => {
        for (const step of ["first", "second"]) await job.step(step, () => "x".repeat(200_000));
        return 1;
      });
      return job.result();
    };
  }
  await client.queue(name).add("small");
  if (kind === "job") return () => client.queue(name).add("x".repeat(1_000_000));
  client.close();
  return async () => await (await Client.connect(options)).queue(name).add("small");
}

const run = await prepare();
console.log("ready");
await Deno.stdin.read(new Uint8Array(1));
const startMs = performance.now();
const outcome = await run().then(() => "ok", (error) => error.code);
console.log(`ended ${outcome} ${performance.now() - startMs}`);
