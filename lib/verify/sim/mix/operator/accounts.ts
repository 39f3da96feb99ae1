/**
 * This module declares the operator's revocations and changes of passwords, and checks that no call
 * of any workload succeeds without its permission or with a former password.
 */

import { limits } from "../../../../base/limits.ts";
import type { Prng } from "../../../../base/prng.ts";
import { formatDuration } from "../../../../base/text/units.ts";
import { isCurrentVerifier } from "../../../../consensus/net/handshake/credentials.ts";
import { grantMethod, type Method, setPasswordMethod } from "../../../../protocol/mod.ts";
import type { Call, Period } from "../history.ts";
import type { Setting } from "../plan.ts";
import { verifiersFor } from "../users.ts";
import { sharedAction } from "../workload.ts";
import type { MixWorld } from "../world.ts";

const REQUEST_TIMEOUT_MS = 5_000;
/** The time within which a change reaches every server that is connected to the managers. */
const PROPAGATION_MS = 1_000;
/** The time after a fault for which a server may still wait for its connection to the managers. */
const RECONNECTION_MS = 20_000;
/** The library sends these calls to the managers, which check them against their own log. */
const CHECKED_BY_MANAGERS = ["create_topic", "delete_topic", "set_retention"];
/** The calls that wait for messages. */
const POLLS = ["receive"];

interface AccountChange {
  readonly user: string;
  readonly forMs: number;
}

/** The users with a workload of their own, and those that a workload has added. */
function activeUsers({ users, workloads }: Setting): string[] {
  const owners = workloads.filter(({ name }) => name !== "tenants").map(({ user }) => user);
  return [...owners, ...users.slice(3).map(({ name }) => name)];
}

function drawChange(random: Prng, setting: Setting): AccountChange {
  const forMs = random.between(100, random.pick([1_500, 5_000]));
  return { user: random.pick(activeUsers(setting)), forMs };
}

/** Returns whether the commands of this module explain an error of a user. */
export function isAccessError(
  { history, judge, nowMs }: MixWorld,
  user: string,
  code: string,
): boolean {
  if (code !== "too_many_attempts") return code === "unauthorized" || code === "not_authorized";
  // Programs use up the allowed attempts with a password that the operator has just changed.
  const hasChanged = history.periodsBetween(["account"], nowMs - 2 * limits.loginAttemptMs, nowMs)
    .some(({ subject }) => subject === user);
  return judge.accepts(hasChanged && "login_attempts");
}

/** Repeats a command with one request id until the managers have acknowledged it. */
async function command<Request>(
  { operator }: MixWorld,
  method: Method<Request, unknown>,
  fields: Omit<Request, "requestId">,
): Promise<void> {
  const request = { requestId: operator.client.newRequestId(), ...fields } as Request;
  const { managers } = operator.client;
  await operator.retried(() => managers.request(method, request, REQUEST_TIMEOUT_MS));
}

/** Restarts the programs of a user, as its owner would, once every broker knows its new account. */
async function restartWhenKnown(world: MixWorld, user: string): Promise<void> {
  const verifier = verifiersFor(world.users.passwordOf(user))["sha-256"];
  const isKnown = () =>
    world.memberBrokers.every(({ running, broker }) =>
      running && broker!.access.grantsOf(user).length > 0 &&
      isCurrentVerifier(broker!.access, user, "sha-256", verifier)
    );
  while (!isKnown()) await world.sleep(50);
  world.restartSessions(user);
}

/** Returns whether a fault may keep a server from reaching every server that knows of a change. */
function mayIsolate({ memberBrokers }: MixWorld, { kind, subject }: Period): boolean {
  // A third broker passes the users around one broken link.
  if (kind === "lasting" && subject.includes(",")) return memberBrokers.length < 3;
  return !/_program$|^account$|^clock$|^clock_step$|^drain$/.test(kind);
}

/** Fails the run at its end if a forbidden call succeeded although it began after this moment. */
function forbid(world: MixWorld, promise: string, isForbidden: (call: Call) => boolean): void {
  const { history, judge, nowMs: changedMs } = world;
  world.finalChecks.push(() => {
    for (const call of history.calls) {
      const { kind, subject, user, via, outcome, needs = [], startMs } = call;
      const hasEffect = outcome === "done" || call.isEffectSeen;
      if (!hasEffect || needs.length === 0 || !isForbidden(call)) continue;
      const isExact = via === "library" && CHECKED_BY_MANAGERS.includes(kind);
      if (startMs <= (isExact ? changedMs : history.afterRunning(changedMs, PROPAGATION_MS))) {
        continue;
      }
      const mayBeCutOff = history.periodsBetween(null, changedMs - RECONNECTION_MS, startMs)
        .some((period) => mayIsolate(world, period));
      judge.requireExcuse(
        mayBeCutOff && !isExact ? "stale_users" : null,
        promise,
        () =>
          `${user} began ${kind} on ${subject} at ${startMs} ms, ` +
          `and the account had changed at ${changedMs} ms`,
      );
    }
  });
}

/** Fails the run if a poll of a user still waits some time after the user has lost its grants. */
async function requirePollsToEnd(world: MixWorld, user: string, isRevoked: () => boolean) {
  const { history, judge, nowMs: changedMs } = world;
  await world.sleep(2 * PROPAGATION_MS);
  const poll = history.possibleCalls(POLLS, null, 0, changedMs)
    .find((call) => call.user === user && world.isRunning(call));
  if (poll === undefined || !isRevoked()) return;
  const isDisturbed = history.periodsBetween(null, changedMs - RECONNECTION_MS, world.nowMs)
    .some(({ kind }) => !/^(kill|stop)_program$|^account$|^clock$/.test(kind));
  judge.requireExcuse(
    isDisturbed ? "stale_users" : null,
    "A revocation ends the requests that wait for messages",
    () => `${user} still polls ${poll.subject}, and the account had changed at ${changedMs} ms`,
  );
}

function accountCommand(
  summary: string,
  describe: (change: AccountChange) => string,
  perform: (change: AccountChange, world: MixWorld) => Promise<void>,
) {
  return sharedAction<AccountChange>({
    role: "operator",
    summary,
    weight: 1.5,
    atMost: 4,
    outlivesSessions: true,
    appliesTo: ({ users }) => users.length > 0,
    draw: drawChange,
    describe,
    run(change, world) {
      const { history, nowMs, plan } = world;
      const isChanging = history.periodsBetween(["account"], nowMs, nowMs)
        .some(({ subject }) => subject === change.user);
      // A restore would bring back the account as it was at the time of the backup.
      const isRestored = plan.events.some(({ kind }) => kind === "restore");
      if (isChanging || isRestored || plan.users.length === 0) return false;
      return world.throughout("account", change.user, async () => {
        await perform(change, world);
        await restartWhenKnown(world, change.user);
      });
    },
  });
}

const revoke = accountCommand(
  "a user loses its permissions for a while",
  ({ user, forMs }) => `the operator revokes the grants of ${user} for ${formatDuration(forMs)}`,
  async ({ user, forMs }, world) => {
    const { grants } = world.plan.users.find(({ name }) => name === user)!;
    const setGrants = async (granted: boolean) => {
      for (const grant of grants) await command(world, grantMethod, { user, grant, granted });
    };
    await setGrants(false);
    let grantedMs = Infinity;
    const isForbidden = (call: Call) => call.user === user && call.effectUntilMs < grantedMs;
    forbid(world, "No call succeeds without its permission", isForbidden);
    world.judge.watch(requirePollsToEnd(world, user, () => grantedMs === Infinity));
    await world.sleepUnlessHealed(forMs);
    grantedMs = world.nowMs;
    await setGrants(true);
  },
);

const newPassword = accountCommand(
  "a user gets a new password, and its programs keep the old one for a while",
  ({ user, forMs }) =>
    `the operator changes the password of ${user}, whose programs follow after ` +
    formatDuration(forMs),
  async ({ user, forMs }, world) => {
    const former = world.users.passwordOf(user);
    const password = `${former}+`;
    await command(world, setPasswordMethod, { user, verifiers: verifiersFor(password) });
    forbid(world, "No call succeeds with a former password", (call) => call.password === former);
    await world.sleepUnlessHealed(forMs);
    world.users.setPassword(user, password);
  },
);

export const ACCOUNT_COMMANDS = { revoke, new_password: newPassword };
