import { locale, tr } from './i18n';

const numbers = new Intl.NumberFormat(locale, { maximumFractionDigits: 2 });
const CLOCK = { hour: '2-digit', minute: '2-digit', hourCycle: 'h23' } as const;
const minutes = new Intl.DateTimeFormat(locale, CLOCK);
const seconds = new Intl.DateTimeFormat(locale, { ...CLOCK, second: '2-digit' });
const days = new Intl.DateTimeFormat(locale, { ...CLOCK, day: 'numeric', month: 'short' });
const full = new Intl.DateTimeFormat(locale, { dateStyle: 'medium', timeStyle: 'medium', hourCycle: 'h23' });

/** Stands for a value that is not known. */
export const UNKNOWN = '–';

export function number(value: number | null | undefined): string {
  return value == null ? UNKNOWN : numbers.format(value);
}

export function percent(fraction: number): string {
  return `${Math.round(fraction * 100)}%`;
}

function isToday(at: number): boolean {
  return new Date(at).toDateString() === new Date().toDateString();
}

/** Returns "14:02", with the date unless it is today. */
export function time(at: number): string {
  return (isToday(at) ? minutes : days).format(at);
}

/** Returns "14:02:04" for today, and otherwise the same as `time`. */
export function preciseTime(at: number): string {
  return (isToday(at) ? seconds : days).format(at);
}

export function clock(at: number): string {
  return minutes.format(at);
}

export function dateTime(at: number): string {
  return full.format(at);
}

const UNITS: [milliseconds: number, name: string][] = [
  [86_400_000, tr('d', '天')],
  [3_600_000, tr('h', '小时')],
  [60_000, tr('min', '分钟')],
];

/** Returns a duration in its largest whole unit. */
export function duration(milliseconds: number): string {
  const [size, name] = UNITS.find(([size]) => milliseconds >= size) ?? [1000, tr('s', '秒')];
  return `${Math.max(0, Math.floor(milliseconds / size))} ${name}`;
}

export function ago(at: number, now: number = Date.now()): string {
  return `${duration(now - at)}${tr(' ago', '前')}`;
}

export function latency(microseconds: number): string {
  return microseconds < 1000 ? `${Math.round(microseconds)} µs` : `${number(Math.round(microseconds / 100) / 10)} ms`;
}

export function bytes(count: number | null | undefined): string {
  if (count == null) return UNKNOWN;
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, count)) / 10));
  return `${number(Number((count / 1024 ** power).toPrecision(3)))} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}

export function address(ip: string, port: number): string {
  return ip.includes(':') ? `[${ip}]:${port}` : `${ip}:${port}`;
}

/** Shortens `Nacos-Java-Client:v2.5.1` to `Java 2.5.1`. */
export function sdkName(agent: string | undefined): string {
  return agent?.replace(/^Nacos-(.+)-Client:v?/i, '$1 ') || 'HTTP';
}

/** Joins the parts that are present with a middle dot. */
export function dotted(...parts: (string | false | null | undefined)[]): string {
  return parts.filter(Boolean).join(' · ');
}

/** Quotes an argument for a POSIX shell. */
export function shellQuote(argument: string): string {
  return /^[\w@%+=:,./-]+$/.test(argument) ? argument : `'${argument.replaceAll("'", `'\\''`)}'`;
}
