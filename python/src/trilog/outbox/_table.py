"""The statements that read and change the outbox table."""

from collections.abc import Collection
from typing import Any

from ._drivers import Driver
from ._rows import MAX_DATA_BYTES, Row
from ._schema import DEFAULT_TABLE, DIALECTS, checked_table

_MAX_STRAY_QUEUES = 10


class Table:
    def __init__(self, connection: Any, name: str = DEFAULT_TABLE) -> None:
        self._name = checked_table(name)
        self._driver = Driver(connection)
        self._sql = DIALECTS[self._driver.dialect]

    def insert(self, id: str, queue: str, data: str, options: str) -> None:
        values = f"{self._sql.id}, ?, {self._sql.json}, {self._sql.json}"
        statement = f"INSERT INTO {self._name} (id, queue, data, options) VALUES ({values})"
        self._driver.run(statement, id, queue, data, options)

    def oldest(self, queue: str, limit: int) -> list[Row]:
        """Returns the oldest rows of a queue that are not marked as invalid."""
        return self._select(f"queue = ? AND error IS NULL ORDER BY position LIMIT {limit}", queue)

    def find(self, queue: str, id: str) -> Row | None:
        return next(iter(self._select(f"queue = ? AND id = {self._sql.id}", queue, id)), None)

    def delete(self, ids: Collection[str]) -> None:
        placeholders = ", ".join([self._sql.id] * len(ids))
        self._driver.run(f"DELETE FROM {self._name} WHERE id IN ({placeholders})", *ids)

    def mark_invalid(self, id: str, reason: str) -> bool:
        """Returns False if another relay has marked or deleted the row first."""
        condition = f"id = {self._sql.id} AND error IS NULL"
        statement = f"UPDATE {self._name} SET error = ? WHERE {condition} RETURNING id"
        return bool(self._driver.run(statement, reason, id))

    def stray_queues(self, known: Collection[str], age_seconds: int) -> list[str]:
        """Returns some other names than the `known` ones, whose rows have at least this age."""
        rows = self._driver.run(
            f"SELECT DISTINCT queue FROM {self._name} WHERE error IS NULL "
            f"AND queue NOT IN ({', '.join('?' * len(known))}) "
            f"AND {self._sql.age_ms} > {age_seconds * 1_000} LIMIT {_MAX_STRAY_QUEUES}",
            *known,
        )
        return [queue for (queue,) in rows]

    def _select(self, condition: str, *parameters: str) -> list[Row]:
        data_bytes = self._sql.data_bytes
        rows = self._driver.run(
            "SELECT CAST(id AS text) AS id, "
            f"CASE WHEN {data_bytes} <= {MAX_DATA_BYTES} THEN CAST(data AS text) END AS data, "
            f"{data_bytes} AS size, CAST(options AS text) AS options, {self._sql.age_ms} AS age, "
            f"error FROM {self._name} WHERE {condition}",
            *parameters,
        )
        return [
            Row(id, data, size or 0, options, max(0, float(age or 0)) / 1_000, error)
            for id, data, size, options, age, error in rows
        ]
