/**
 * PURE. This module recognises valid cron expressions that other schedulers read differently. Their
 * meaning in trilog cannot change, because stored schedules rely on it. A new one is refused instead.
 */

const FIVE_FIELDS = "minute, hour, day, month and weekday";

/** Returns why an expression may not mean what its author expects, or null. */
export function cronWarning(cron: string): string | null {
  const fields = cron.trim().split(/\s+/);
  if (fields.length < 5) return null;
  // EventBridge requires `?` as its day or its weekday, which are the hour and the month here. With
  // seconds in front, as in Quartz, `?` stands one field later.
  if (fields.length === 6 && (fields[2] === "?" || fields[4] === "?")) {
    return "The first of six fields is the second, but Amazon EventBridge starts with the minute " +
      `and ends with the year. For that meaning, write only ${FIVE_FIELDS}, and name the weekdays. ` +
      "If the first field is meant as the second, write * instead of ?";
  }
  const [day, , weekday] = fields.slice(fields.length === 5 ? 2 : 3);
  const isRestricted = (field: string) => field !== "*" && field !== "?";
  const hasStar = day.startsWith("*") || weekday.startsWith("*");
  if (!hasStar || !isRestricted(day) || !isRestricted(weekday) || weekday.startsWith("+")) {
    return null;
  }
  return "The schedule ticks when either the day or the weekday matches, but Vixie cron requires " +
    "both if one of them starts with *. For that meaning, put + before the weekday. For either " +
    "of them, write a range instead of the *, such as 1-31/2";
}
