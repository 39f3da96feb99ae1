/** Homes of groups over a replication that is instant, each with one leader after the other. */

import { TrilogError } from "../../../lib/base/errors.ts";
import { silentLogger } from "../../../lib/base/logger.ts";
import { pack, type Packable, unpack } from "../../../lib/base/msgpack.ts";
import type { Call } from "../../../lib/consensus/net/rpc.ts";
import { callOf } from "../../../lib/queue/access/delegation.ts";
import type { HomesAccess } from "../../../lib/queue/client/homes.ts";
import { GroupMachine } from "../../../lib/queue/groups/machine.ts";
import { MemberKeeper } from "../../../lib/queue/groups/member_keeper.ts";
import { groupRequestMethod, HOMES_TOPIC, type Method } from "../../../lib/queue/protocol/mod.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import type { MetadataView } from "../../../lib/queue/metadata/state.ts";
import type { RequestBounds } from "../../../lib/queue/client/access.ts";

/** The managers, as the fixture has them. */
interface ManagersWorld {
  readonly clock: Clock;
  readonly state: MetadataView;
  /** Asks the leader. */
  call<Request, Answer>(method: Method<Request, Answer>, request: Request): Promise<Answer>;
}

interface Home {
  machine: GroupMachine;
  keeper: MemberKeeper;
  term: number;
  index: number;
  /** Entries that are still accepted. */
  room: number;
}

export class InstantHomes implements HomesAccess {
  readonly homes = new Map<number, Home>();
  readonly managers: HomesAccess["managers"];

  constructor(private readonly fixture: ManagersWorld) {
    this.managers = { request: (method, request) => fixture.call(method, request) };
  }

  readonly partitionRequest = (async (
    topic: string,
    home: number,
    method: Method<unknown, Packable>,
    request: unknown,
    { deadlineMs, signal = new AbortController().signal }: RequestBounds,
  ) => {
    if (!this.fixture.state.topics.has(topic)) {
      throw new TrilogError("no_such_topic", `Cannot use topic ${HOMES_TOPIC}: there is none`);
    }
    const params = { groupId: "home", epoch: 1, ...request as object };
    const travelled = unpack(pack(method.request.encode(params)));
    const decoded = groupRequestMethod.request.decode(travelled, method.name);
    const { method: name, request: packed, asker } = decoded;
    const call = callOf({ deadlineMs, signal } as Call, asker!, name);
    const answer = await this.of(home).keeper.answer(name, packed, call);
    return unpack(pack(answer));
  }) as HomesAccess["partitionRequest"];

  of(number: number): Home {
    return this.homes.get(number) ?? this.elect(number);
  }

  /** A new leader of a home. */
  elect(number: number): Home {
    const { fixture } = this;
    const former = this.homes.get(number);
    former?.keeper.stop();
    const machine = former?.machine ?? new GroupMachine();
    const term = (former?.term ?? 0) + 1;
    const home: Home = { machine, term, index: former?.index ?? 0, room: Infinity, keeper: null! };
    home.keeper = new MemberKeeper({
      clock: fixture.clock,
      logger: silentLogger,
      machine,
      home: number,
      epoch: 1,
      term,
      isOver: () => this.homes.get(number) !== home,
      stampMs: () => fixture.clock.wallMs(),
      barrier: () => Promise.resolve(),
      propose: (command) => {
        if (home.room-- <= 0) {
          return Promise.reject(new TrilogError("outcome_unknown", "Cannot tell: test"));
        }
        const { term } = this.homes.get(number)!;
        const context = { index: ++home.index, term, timeMs: fixture.clock.wallMs(), level: 2 };
        return Promise.resolve({ answer: machine.apply(command, context) });
      },
      managers: this.managers,
      requireConsume: () => {},
      mayConsume: () => true,
    });
    this.homes.set(number, home);
    return home;
  }

  stop(): void {
    for (const { keeper } of this.homes.values()) keeper.stop();
  }
}
