// Moments as people type and read them. The page's address has them as the HTTP API takes them. Pure.
import { parseDuration } from "cairn-client/values";

const duration = /^(\d+(\.\d+)?(ms|[smhd]))+$/;
const zoned_time = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:\d\d(\.\d+)?)? ?(Z|[+-]\d\d:\d\d)$/i;
const local_date = /^(\d{4})-(\d\d)-(\d\d)(?:[T ]|$)/;
const local_clock = /^(\d\d?):(\d\d)(?::(\d\d)(?:\.(\d{1,3}))?)?$/;

/** The nodes take a time with this ending for its whole second, so a time that the page shows includes its change. */
const whole_second = ".9999999999Z";

/** The first millisecond that a time covers. */
export const earliestMs = (time: string) => Date.parse(time.replace(whole_second, "Z"));

export const isDuration = (moment: string) => duration.test(moment);

export const isIndex = (moment: string) => /^\d{1,15}$/.test(moment);

/** Null for a day or a time that doesn't exist, such as one that daylight saving time skips. */
function localTime([year = 0, month = 0, day = 0]: number[], clock: string): Date | null {
  const [, hour, minute, second = "0", fraction = ""] = local_clock.exec(clock) ?? [];
  const time = new Date(year, month - 1, day, Number(hour), Number(minute), Number(second), Number(fraction.padEnd(3, "0")));
  const exists = time.getMonth() === month - 1 && time.getHours() === Number(hour) && time.getMinutes() === Number(minute);
  return exists ? time : null;
}

/** Whether the local clock shows this time again, because daylight saving time ends. */
function isRepeated(time: Date): boolean {
  const set_back_ms = (new Date(time.getTime() + 86_400_000).getTimezoneOffset() - time.getTimezoneOffset()) * 60_000;
  return set_back_ms > 0 && timeText(time.getTime() + set_back_ms) === timeText(time.getTime());
}

function typedTime(text: string, now_ms: number): Date | null {
  const [date, ...day] = local_date.exec(text) ?? [];
  if (zoned_time.test(text)) {
    // Date takes February 30 for a day in March.
    return localTime(day.map(Number), "12:00") && new Date(text.toUpperCase().replace(/^(.{10}) /, "$1T").replace(" ", ""));
  }
  if (date) return localTime(day.map(Number), text.slice(date.length) || "0:00");
  const onDay = (days_ago: number) => {
    const then = new Date(now_ms);
    then.setDate(then.getDate() - days_ago);
    return localTime([then.getFullYear(), then.getMonth() + 1, then.getDate()], text);
  };
  const today = onDay(0);
  return today && today.getTime() > now_ms ? onDay(1) : today;
}

/** An index, a duration, or a time in UTC; null: it is no moment, or an ambiguous one. A time without a date is the last one before now. */
export function parseMoment(typed: string, now_ms: number): string | null {
  const text = typed.trim();
  if (text === "" || isIndex(text)) return text;
  const ago = text.replace(/ago$|\s/g, "").replace(/min/g, "m");
  if (duration.test(ago)) return ago;
  const time = typedTime(text, now_ms);
  if (!time || !(time.getTime() >= 0) || (!zoned_time.test(text) && isRepeated(time))) return null;
  return time.toISOString().replace(".000Z", /:\d\d:\d\d$/.test(text) ? whole_second : "Z");
}

/** A duration becomes the time that it means now. */
export function fixedMoment(moment: string, now_ms: number): string {
  return duration.test(moment) ? new Date(Math.max(0, now_ms - parseDuration(moment))).toISOString() : moment;
}

/** A time such as "2026-12-26 14:05:00", in the browser's time zone. */
export function timeText(time: string | number): string {
  const at = new Date(time);
  if (Number.isNaN(at.getTime())) return String(time);
  return new Date(at.getTime() - at.getTimezoneOffset() * 60_000).toISOString().slice(0, 19).replace("T", " ");
}

/** For a node's error about a moment, whose times are in UTC. */
export function withLocalTimes(message: string): string {
  return message.replace(/(?<= )\d{4}-\d\d-\d\dT[\d:.]+Z(?=[ .,:]|$)/g, timeText);
}

/** The moment as a field shows it. parseMoment() reads that back, to the second. */
export function typedMoment(moment: string): string {
  if (duration.test(moment)) return `${moment} ago`;
  return moment === "" || isIndex(moment) ? moment : timeText(moment);
}

/** The moment as a part of a sentence. */
export function momentLabel(moment: string): string {
  return isIndex(moment) ? `index ${moment}` : typedMoment(moment);
}
