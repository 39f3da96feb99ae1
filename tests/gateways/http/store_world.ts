/** This module runs the HTTP routes of the key-value store over a store in memory, on virtual time. */

import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { silentLogger } from "../../../lib/base/logging/logger.ts";
import { storePageRoutes } from "../../../lib/monitor/dashboard/store_page.ts";
import { Access } from "../../../lib/protocol/access/access.ts";
import { storeRoutes } from "../../../lib/gateways/http/api.ts";
import type { HttpRequest, HttpResponse } from "../../../lib/gateways/http/message.ts";
import { HttpRouter } from "../../../lib/gateways/http/router.ts";
import { VirtualClock } from "../../support/virtual_time.ts";
import { MemoryStore } from "./memory_store.ts";
import type { Fields } from "./rest_world.ts";

const VERIFIERS = { "sha-256": { iterations: 4_096, storedKey: utf8("key") } };

export class StoreWorld {
  readonly clock = new VirtualClock();
  readonly store: MemoryStore;
  private readonly access = new Access(true);
  private readonly router: HttpRouter;

  constructor(stateBytes?: number) {
    const { clock, access } = this;
    const store = this.store = new MemoryStore(clock, stateBytes);
    const exists = () => Promise.resolve(true);
    const principalOf = () => access.required ? { kind: "user", name: "ann" } : { kind: "client" };
    this.router = new HttpRouter({
      ...{ name: "k1", clock, newIdentity: () => "0", logger: silentLogger, hostNames: new Set() },
      managers: {} as never,
      admission: { access, principalOf, check: () => {} } as never,
      routes: storeRoutes({ kv: store.kv, clock, access }),
      pages: storePageRoutes({ backend: store, environment: store, access, exists }),
    });
  }

  /** Makes all further requests come from a user with these grants, such as `consume kv:app/*`. */
  grant(...texts: readonly string[]): void {
    const grants = texts.map((text) => ({ right: text.split(" ")[0], topics: text.split(" ")[1] }));
    this.access.setUsers(1, [{ name: "ann", grants, verifiers: VERIFIERS } as never]);
  }

  raw(
    line: string,
    body?: object,
    headers: HttpRequest["headers"] = {},
    signal = new AbortController().signal,
  ): Promise<HttpResponse> {
    const [method, path, query = ""] = line.split(/[ ?]/);
    const content = utf8(body === undefined ? "" : JSON.stringify(body));
    const request = { from: "127.0.0.1:1", method, path, query, headers, body: content, signal };
    return this.clock.settle(this.router.handle(request));
  }

  /** Sends a request. The field `http` of the result is its status. */
  async ask(line: string, body?: object, headers?: HttpRequest["headers"]): Promise<Fields> {
    const { status, headers: { etag }, body: text } = await this.raw(line, body, headers);
    return { ...text === "" ? {} : JSON.parse(text), http: status, etag };
  }

  async status(line: string, body?: object, headers?: HttpRequest["headers"]): Promise<number> {
    return (await this.raw(line, body, headers)).status;
  }
}
