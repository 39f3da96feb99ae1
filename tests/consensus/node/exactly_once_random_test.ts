/**
 * This randomized test sends commands through a node's service. Responses are lost, entries are
 * committed long after their proposal failed, leaders refuse, and other sessions evict this one. No
 * command may be executed twice, and a command reported as certainly failed must never take effect.
 */

import { assert, assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../../lib/base/errors.ts";
import type { Packable } from "../../../lib/base/encoding/msgpack.ts";
import { Prng } from "../../../lib/base/prng.ts";
import type { GroupService } from "../../../lib/consensus/node/group_service.ts";
import { openSessionCommand, SessionMachine } from "../../../lib/consensus/node/sessions.ts";
import { VirtualClock } from "../../support/virtual_time.ts";
import { Echo, serviceOf } from "./echo.ts";

const lost = () => new TrilogError("outcome_unknown", "Cannot answer: leadership was lost");
/** The time after which no more faults are injected. */
const CALM_AFTER_MS = 5_000;

class RandomGroup {
  readonly clock = new VirtualClock();
  readonly machine = new Echo();
  readonly service: GroupService;
  private readonly sessions: SessionMachine;
  private index = 0;

  constructor(private readonly random: Prng) {
    this.sessions = new SessionMachine(this.machine, 1 + random.below(3));
    const propose = (command: Uint8Array) => this.propose(command);
    this.service = serviceOf(this.clock, { propose }, { random });
  }

  commit(command: Uint8Array): Packable {
    this.index += 1;
    return this.sessions.apply(command, { index: this.index, term: 1, timeMs: this.index });
  }

  private async propose(command: Uint8Array): Promise<{ response: Packable }> {
    await sleep(this.clock, 1 + this.random.below(20));
    const fault = this.clock.monotonicMs() > CALM_AFTER_MS ? 0 : this.random.below(10);
    if (fault < 4) return { response: this.commit(command) };
    if (fault < 6) throw new TrilogError("not_leader", "Cannot serve: not the leader");
    if (fault === 6) this.commit(command);
    else if (fault < 9) this.clock.after(this.random.below(4_000), () => this.commit(command));
    // The leader may also stay unresponsive until the command's deadline.
    if (fault === 8) await sleep(this.clock, 6_000);
    throw lost();
  }
}

/** Runs thirty commands and returns their outcomes some time after all have finished. */
async function outcomes(group: RandomGroup, random: Prng): Promise<(Packable | TrilogError)[]> {
  const { clock, service } = group;
  const ends: Promise<Packable | TrilogError>[] = [];
  const begin = async () => {
    for (let number = 0; number < 30; number += 1) {
      ends.push(service.command(utf8(`${number}`), 100 + random.below(3_000)).catch(toTrilogError));
      if (random.chance(0.2)) group.commit(openSessionCommand());
      if (random.chance(0.6)) await sleep(clock, random.below(200));
    }
    return await Promise.all(ends);
  };
  const all = await clock.settle(begin());
  await clock.settle(sleep(clock, 10_000));
  return all;
}

Deno.test("no command is executed twice, and a certain failure has no effect, whatever is lost", async () => {
  for (let seed = 1; seed <= 200; seed += 1) {
    const random = new Prng(seed);
    const group = new RandomGroup(random);
    for (const [number, outcome] of (await outcomes(group, random)).entries()) {
      const times = group.machine.times.get(`${number}`) ?? 0;
      const which = `seed ${seed}, command ${number}: ${outcome}`;
      assert(times <= 1, which);
      if (!(outcome instanceof TrilogError)) assertEquals([outcome, times], [utf8(`${number}`), 1]);
      else if (!outcome.outcomeUnknown) assertEquals(times, 0, which);
    }
    const last = group.clock.settle(group.service.command(utf8("last"), 3_000));
    assertEquals(await last, utf8("last"));
  }
});
