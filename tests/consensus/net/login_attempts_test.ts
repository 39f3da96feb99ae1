/** These tests check the rate limit on password guesses. */

import { assertEquals } from "@std/assert";
import type { TrilogError } from "../../../lib/base/errors.ts";
import {
  LoginAttempts,
  networkOf,
  withDelayedRefusal,
} from "../../../lib/consensus/net/handshake/login_attempts.ts";
import { EagerClock } from "../../base/eager_clock.ts";

class Guesses {
  nowMs = 0;
  private readonly attempts = new LoginAttempts({ monotonicMs: () => this.nowMs });

  /**
   * Attempts a login and returns whether it succeeds, or `refused` if the password was not even
   * checked.
   */
  ask(from: string, user: string, right = false): boolean | "refused" {
    try {
      return this.attempts.checkerFor(from)(user, () => right);
    } catch (thrown) {
      assertEquals((thrown as TrilogError).code, "too_many_attempts");
      return "refused";
    }
  }

  /** Makes `count` guesses and returns how many were checked. */
  count(from: string, user: string, count: number): number {
    const outcomes = Array.from({ length: count }, () => this.ask(from, user));
    return outcomes.filter((outcome) => outcome !== "refused").length;
  }
}

Deno.test("an address that guesses a password has to wait, others log in meanwhile", () => {
  const guesses = new Guesses();
  assertEquals(guesses.count("10.0.0.1:1", "ann", 100), 20);
  assertEquals(guesses.ask("10.0.0.1:2", "ann", true), "refused", "the right one does not show");
  assertEquals(guesses.ask("10.0.0.2:1", "ann", true), true, "another address");
  assertEquals(guesses.ask("10.0.0.1:1", "bob", true), true, "another user");
  guesses.nowMs += 60_000;
  assertEquals(guesses.count("10.0.0.1:1", "ann", 100), 6);
  guesses.nowMs += 3_600_000;
  assertEquals(guesses.count("10.0.0.1:1", "ann", 100), 20);
});

Deno.test("a right password costs no attempt", () => {
  const guesses = new Guesses();
  for (let count = 0; count < 100; count += 1) assertEquals(guesses.ask("h:1", "ann", true), true);
});

Deno.test("the number of tracked attempts is bounded", () => {
  const guesses = new Guesses();
  guesses.count("10.0.0.1:1", "ann", 20);
  for (let name = 0; name < 16_384; name += 1) guesses.count("10.0.0.1:1", `n${name}`, 20);
  assertEquals(guesses.ask("10.0.0.1:1", "ann"), false, "forgotten");
  const long = "n".repeat(250);
  assertEquals(guesses.count("10.0.0.1:1", long, 100), 100, "names that no user has are not kept");
  assertEquals(guesses.ask("10.0.0.1:1", long, true), false);
});

Deno.test("logins under invented names give no new attempts at a user", () => {
  const guesses = new Guesses();
  guesses.count("10.0.0.1:1", "ann", 20);
  for (let name = 0; name < 50_000; name += 1) guesses.ask("10.0.0.1:1", `n${name}`);
  assertEquals(guesses.ask("10.0.0.1:1", "ann"), "refused");
});

Deno.test("the many addresses of one machine count as one", () => {
  const same = [
    ["127.0.0.1", "127.9.9.9", "::1", "[::1]", "::ffff:127.0.0.1"],
    ["10.0.0.1", "::ffff:10.0.0.1"],
    ["2001:db8:0:1::", "2001:db8:0:1:2:3:4:5", "[2001:db8:0:1::9]"],
    ["fe80::1", "fe80::2%eth0"],
  ];
  const networks = same.map((hosts) => [...new Set(hosts.map(networkOf))]);
  assertEquals(networks.map(({ length }) => length), [1, 1, 1, 1]);
  assertEquals(new Set(networks.flat()).size, 4);
});

Deno.test("connections whose address is unknown share one allowance, which no address uses", () => {
  const guesses = new Guesses();
  // A socket of Node.js has no address once its connection has been reset.
  assertEquals(guesses.count("", "ann", 100), 20);
  for (const from of ["127.0.0.1:1", "10.0.0.1:1", "[::]:1"]) {
    assertEquals(guesses.ask(from, "ann", true), true, from);
  }
});

Deno.test("a refusal takes as long for a user that does not exist as for one whose password is checked", async () => {
  const clock = new EagerClock();
  const msOf = async (checkMs: number, isRight: boolean) => {
    const startMs = clock.nowMs;
    const logIn = () => {
      clock.nowMs += checkMs;
      if (!isRight) throw new Error("refused");
    };
    await withDelayedRefusal(clock, logIn).catch(() => {});
    return clock.nowMs - startMs;
  };
  assertEquals([await msOf(0, false), await msOf(7, false), await msOf(7, true)], [100, 100, 7]);
});
