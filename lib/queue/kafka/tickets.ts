/**
 * PURE. The tickets that a Kafka connection holds for its transactional producers. A ticket names the
 * state in which a coordinator or a partition saw a producer. A request that presents it was sent
 * after that state was reached, so it cannot be a delayed request of an earlier transaction.
 * `../groups/DESIGN.md` has the rules.
 */

import { RecentMap } from "../../base/lru.ts";
import { NO_TICKET } from "../protocol/transactional_ids.ts";

/** A connection needs one subject for each partition in which a producer has aborted. */
const MAX_SUBJECTS = 16_384;
/** This exceeds the five requests that an idempotent producer may have in flight. */
const MAX_GRANTS = 16;

interface Grant {
  readonly ticket: string;
  /** The number of the request whose response granted the ticket. */
  readonly requestNumber: number;
  /** After a rejection, only a retry of this operation may present the ticket. */
  retryOf: string | null;
}

/** The tickets of a connection, as one request may use them. */
export interface RequestTickets {
  /** Whether the client has sent ApiVersions in version 3 or later (KIP-511). */
  readonly hasClientName: boolean;
  /** The newest ticket for `subject` that the client may have learned before it sent the request. */
  present(subject: string, operation: string): string;
  /** `retryOf` names the operation that was rejected, or is null after a success. */
  grant(subject: string, ticket: string, retryOf: string | null): void;
}

export class ConnectionTickets {
  hasClientName = false;
  private readonly grants = new RecentMap<string, Grant[]>(MAX_SUBJECTS);
  private requests = 0;
  private responses = 0;

  /** The connection calls this when it reads a request, not when the request's turn comes. */
  forNextRequest(): RequestTickets {
    const requestNumber = ++this.requests;
    const { responses, hasClientName } = this;
    return {
      hasClientName,
      present: (subject, operation) => this.present(subject, operation, responses),
      grant: (subject, ticket, retryOf) => this.grant(subject, { ticket, requestNumber, retryOf }),
    };
  }

  /** The connection calls this once for each request, before it writes the response. */
  countResponse(): void {
    this.responses += 1;
  }

  private present(subject: string, operation: string, responses: number): string {
    const grant = this.grants.get(subject)?.findLast(({ requestNumber, retryOf }) =>
      requestNumber <= responses && (retryOf === null || retryOf === operation)
    );
    if (grant === undefined) return NO_TICKET;
    // The retry proves that the client still uses the connection, so later requests are current too.
    grant.retryOf = null;
    return grant.ticket;
  }

  private grant(subject: string, grant: Grant): void {
    const earlier = this.grants.get(subject) ?? [];
    const last = earlier.at(-1);
    const isKnown = last?.ticket === grant.ticket && last.retryOf === null;
    this.grants.set(subject, isKnown ? earlier : [...earlier, grant].slice(-MAX_GRANTS));
  }
}
