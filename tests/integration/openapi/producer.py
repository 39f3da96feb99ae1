"""This program creates a queue and sends jobs to it through the generated client."""

import os

from trilog_client import AuthenticatedClient
from trilog_client.api.groups import configure_group
from trilog_client.api.messages import send_messages
from trilog_client.api.schedules import set_schedule
from trilog_client.api.topics import create_topic
from trilog_client.models import (
    ConfigureGroupRequest,
    CreateTopicRequest,
    NewMessage,
    SendMessagesRequest,
    SetScheduleRequest,
)

client = AuthenticatedClient(os.environ["TRILOG_URL"], token=os.environ["TRILOG_TOKEN"])


def checked(response):
    assert response.status == "success", response
    return response


topic = CreateTopicRequest(name="mail", number_of_partitions=2, until_done=True)
checked(create_topic.sync(client=client, body=topic))
settings = ConfigureGroupRequest(topics=["mail"], retries=1, backoff_seconds=0.1)
checked(configure_group.sync("senders", client=client, body=settings))

names = [f"user-{number}" for number in range(98)] + ["flaky", "nobody"]
batch = [NewMessage(json={"to": name}, key=name, id=f"welcome-{name}") for name in names]
for _ in range(2):
    body = SendMessagesRequest(messages=batch)
    results = checked(send_messages.sync("mail", client=client, body=body)).results
    duplicates = sum(result.duplicate for result in results)
    print(f"producer: sent {len(results)} jobs, of which {duplicates} were duplicates")

body = SendMessagesRequest(json={"to": "late"}, delay_seconds=1.5)
address = checked(send_messages.sync("mail", client=client, body=body)).address
print(f"producer: sent the delayed job {address}")

yearly = SetScheduleRequest(cron="0 3 1 1 *", zone="Europe/Berlin", json={"to": "everyone"})
schedule = checked(set_schedule.sync("mail", "new-year", client=client, body=yearly)).schedule
print(f"producer: the schedule {schedule.name} runs next at {schedule.next_at}")
