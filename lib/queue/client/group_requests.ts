/**
 * Requests about consumer groups on their way to the homes of these. One about many groups is divided
 * among the homes, and their answers are put together.
 */

import type { Clock } from "../../base/clock.ts";
import {
  type Asker,
  deletedGroupsMethod,
  groupRequestMethod,
  HOMES,
  HOMES_TOPIC,
  kafkaGroupsMethod,
  listGroupsMethod,
  type Method,
} from "../protocol/mod.ts";
import type { RequestBounds } from "./access.ts";
import { askHome, homeOf, type HomesAccess, isWithoutHomes } from "./homes.ts";

/** How a method about many groups is asked for. */
interface Division<Request, Answer> {
  /** The part for one home; null: there is none. */
  partFor(request: Request, home: number): Request | null;
  whole(answers: readonly Answer[], request: Request): Answer;
}

const divisions = new Map<string, Division<unknown, unknown>>();

function divide<Request, Answer>(
  { name }: Method<Request, Answer>,
  division: Division<Request, Answer>,
): void {
  divisions.set(name, division as Division<unknown, unknown>);
}

function byName(left: { readonly name: string }, right: { readonly name: string }): number {
  return left.name < right.name ? -1 : 1;
}

divide(listGroupsMethod, {
  partFor: (request) => request,
  whole: (answers) => ({ groups: answers.flatMap(({ groups }) => groups).sort(byName) }),
});
divide(kafkaGroupsMethod, {
  partFor({ groups }, home) {
    const own = groups?.filter((group) => homeOf(group) === home) ?? null;
    return own?.length === 0 ? null : { groups: own };
  },
  whole(answers, { groups: wanted }) {
    const groups = answers.flatMap(({ groups }) => groups);
    if (wanted === null) return { groups: groups.sort(byName) };
    const named = new Map(groups.map((group) => [group.name, group]));
    return { groups: wanted.map((name) => named.get(name)!) };
  },
});
divide(deletedGroupsMethod, {
  partFor({ groups }, home) {
    const own = groups.filter(({ group }) => homeOf(group) === home);
    return own.length === 0 ? null : { groups: own };
  },
  whole: (answers) => ({
    invented: answers.flatMap(({ invented }) => invented),
    groups: answers.flatMap(({ groups }) => groups),
  }),
});

/** Where homes are missing, managers are asked for so long. */
const ABSENCE_MS = 10_000;

/** Who coordinates groups, as a client reaches them: their homes, or where there are none the managers. */
export class GroupRequests {
  private absentUntilMs = -Infinity;

  constructor(private readonly clock: Clock, private readonly access: HomesAccess) {}

  /** The same as a client has them for which a server asks: its rights count. */
  of(asker: Asker): Pick<GroupRequests, "request"> {
    return {
      request: (method, request, deadlineMs) =>
        askHomes(this.access, method, request, { deadlineMs }, asker),
    };
  }

  /** See `Managers.request`; not for what is noted in the audit log. */
  async request<Request, Answer>(
    method: Method<Request, Answer>,
    request: Request,
    deadlineMs: number,
    heldMs?: number,
  ): Promise<Answer> {
    if (this.clock.monotonicMs() >= this.absentUntilMs) {
      try {
        return await askHomes(this.access, method, request, { deadlineMs }, null);
      } catch (thrown) {
        if (!isWithoutHomes(thrown)) throw thrown;
        this.absentUntilMs = this.clock.monotonicMs() + ABSENCE_MS;
      }
    }
    return await this.access.managers.request(method, request, deadlineMs, heldMs);
  }
}

/**
 * The answer of the homes to a method of the managers about groups, which may be repeated without harm.
 * `asker`: for whom a manager asks, which has homes made where there are none; null: the caller asks
 * for itself.
 */
export async function askHomes<Request, Answer>(
  access: HomesAccess,
  method: Method<Request, Answer>,
  request: Request,
  bounds: RequestBounds,
  asker: Asker | null,
): Promise<Answer> {
  const { name, isRead } = method;
  const ask = async (part: Request, home: number) => {
    const { maxWaitMs = 0 } = part as { readonly maxWaitMs?: number };
    const passed = { method: name, request: method.request.encode(part), asker, maxWaitMs };
    const passing = isRead ? { ...groupRequestMethod, isRead } : groupRequestMethod;
    const found = asker === null
      ? access.partitionRequest(HOMES_TOPIC, home, passing, passed, bounds)
      : askHome(access, home, passing, passed, bounds);
    return method.answer.decode(await found, name);
  };
  const division = divisions.get(name) as Division<Request, Answer> | undefined;
  if (division === undefined) {
    return await ask(request, homeOf((request as { readonly group: string }).group));
  }
  const answers = Array.from({ length: HOMES }, (_, home) => {
    const part = division.partFor(request, home);
    return part === null ? [] : [ask(part, home)];
  }).flat();
  return division.whole(await Promise.all(answers), request);
}
