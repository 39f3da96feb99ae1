/** This module implements the HTTP routes of schedules. */

import { principalName } from "../../../protocol/access/access.ts";
import { TopicSchedules } from "../../../client/jobs/schedules.ts";
import { noSuchSchedule } from "../../../protocol/jobs/schedules.ts";
import { callerClient } from "./caller_client.ts";
import type { SCHEDULE_ROUTES } from "../declarations/schedules.ts";
import type { ApiClient, Exchange, Handlers } from "../exchange.ts";
import { RequestHash } from "./identities.ts";
import { scheduleFields } from "./job_fields.ts";
import { failure, success } from "../message.ts";
import { optionalMs } from "../schema/schema.ts";
import { bodyOf } from "./message_routes.ts";

export function scheduleHandlers(client: ApiClient): Handlers<typeof SCHEDULE_ROUTES> {
  const schedulesOf = (exchange: Exchange, topic: string) =>
    new TopicSchedules(callerClient(client, exchange), topic);
  return {
    async "GET /topics/{topic}/schedules"(exchange, { topic }) {
      const schedules = await schedulesOf(exchange, topic).list();
      return success({ schedules: schedules.map(scheduleFields) });
    },
    async "GET /topics/{topic}/schedules/{name}"(exchange, { topic, name }) {
      const schedule = await schedulesOf(exchange, topic).get(name);
      if (schedule === null) throw noSuchSchedule("show", topic, name);
      return success({ schedule: scheduleFields(schedule) });
    },
    async "PUT /topics/{topic}/schedules/{name}"(exchange, input) {
      const { topic, name, cron, zone, key, headers, priority, missed } = input;
      const everyMs = optionalMs(input.every_seconds);
      const options = { cron, everyMs, zone, value: bodyOf(input), key, headers, priority, missed };
      const schedule = await schedulesOf(exchange, topic).set(name, options);
      return success({ schedule: scheduleFields(schedule) });
    },
    async "POST /topics/{topic}/schedules/{name}/pause"(exchange, { topic, name }) {
      return success({ schedule: scheduleFields(await schedulesOf(exchange, topic).pause(name)) });
    },
    async "POST /topics/{topic}/schedules/{name}/resume"(exchange, { topic, name }) {
      return success({ schedule: scheduleFields(await schedulesOf(exchange, topic).resume(name)) });
    },
    async "POST /topics/{topic}/schedules/{name}/run"(exchange, { topic, name, request_id }) {
      const requestId = request_id ?? client.newRequestId();
      const hash = new RequestHash(
        "run",
        principalName(exchange.principal),
        topic,
        name,
        requestId,
      );
      const { address } = await schedulesOf(exchange, topic).runOnce(name, hash.number52);
      return success({ address });
    },
    async "DELETE /topics/{topic}/schedules/{name}"(exchange, { topic, name }) {
      const { id } = exchange.received;
      // Another gateway may have deleted the schedule, and failed before it stored its response.
      const { existed, isFinal } = await schedulesOf(exchange, topic).deleteOnce(
        name,
        id || client.newRequestId(),
      );
      if (existed) return success({ message: `Schedule ${name} deleted` });
      return failure(noSuchSchedule("delete", topic, name), isFinal && id ? { final: true } : {});
    },
  };
}
