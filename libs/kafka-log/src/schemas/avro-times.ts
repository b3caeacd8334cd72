/* Reads the ISO texts that a `Date`, `windowStart` and a followed table give, as the numbers of Avro's logical types of time. */

const DAY_NS = 86_400_000_000_000n;
const SECOND_NS = 1_000_000_000n;
const UNIT_NS = { millis: 1_000_000n, micros: 1_000n, nanos: 1n };
const TIME_OF_DAY = /^([01]\d|2[0-3]):([0-5]\d)(?::([0-5]\d)(?:\.(\d{1,9}))?)?$/;
const DATE_TIME = /^(\d{4}-\d\d-\d\d)(?:T([\d:.]+)(?:(Z)|([+-])(\d\d:\d\d))?)?$/;

export interface TimeType {
  /** The primitive type that the logical one annotates. */
  readonly base: 'int' | 'long';
  /** Says what the type takes, for a refusal. */
  readonly form: string;
  /** Returns the number of an ISO text, or null if the text has another form. Digits below the type's unit are cut, as Java does. */
  numberOf(text: string): bigint | null;
  /** Present if the numbers lie from 0 to below this one. */
  readonly below?: bigint;
}

const nsOfDay = (text: string): bigint | null => {
  const [, hours, minutes, seconds = 0, fraction = ''] = TIME_OF_DAY.exec(text) ?? [];
  if (hours === undefined) return null;
  return (
    BigInt(Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds)) * SECOND_NS + BigInt(fraction.padEnd(9, '0'))
  );
};

interface DateTime {
  readonly day: bigint;
  readonly ns: bigint;
  /** Null for a text without a zone. */
  readonly offsetNs: bigint | null;
}

const dateTimeOf = (text: string): DateTime | null => {
  const [, date, time = '00:00', utc, sign, offset = '00:00'] = DATE_TIME.exec(text) ?? [];
  const dateMs = Date.parse(date);
  const ns = nsOfDay(time);
  const offsetNs = nsOfDay(offset);
  // `Date` takes 30 February for a day in March.
  if (Number.isNaN(dateMs) || !new Date(dateMs).toISOString().startsWith(date) || ns === null || offsetNs === null)
    return null;
  const hasZone = utc !== undefined || sign !== undefined;
  return { day: BigInt(dateMs / 86_400_000), ns, offsetNs: hasZone ? (sign === '-' ? -offsetNs : offsetNs) : null };
};

const timestamp = (unitNs: bigint, { isLocal }: { readonly isLocal: boolean }): TimeType => ({
  base: 'long',
  form: `an ISO time ${isLocal ? 'without an offset' : 'with its zone'}`,
  numberOf(text) {
    const parts = dateTimeOf(text);
    // A followed table gives a column without a zone as UTC.
    if (parts === null || (isLocal ? Boolean(parts.offsetNs) : parts.offsetNs === null)) return null;
    return (parts.day * DAY_NS - (parts.offsetNs ?? 0n)) / unitNs + parts.ns / unitNs;
  },
});

const timeOfDay = (base: TimeType['base'], unitNs: bigint): TimeType => ({
  base,
  form: 'a text such as 09:30:00, within one day',
  numberOf(text) {
    const ns = nsOfDay(text);
    return ns === null ? null : ns / unitNs;
  },
  below: DAY_NS / unitNs,
});

const date: TimeType = {
  base: 'int',
  form: 'an ISO date or midnight',
  numberOf(text) {
    // Another time of day belongs to different dates in different zones.
    const parts = dateTimeOf(text);
    return parts?.ns === 0n ? parts.day : null;
  },
};

/** The logical types of time, by their names. */
export const TIME_TYPES: ReadonlyMap<string, TimeType> = new Map([
  ['date', date],
  ['time-millis', timeOfDay('int', UNIT_NS.millis)],
  ['time-micros', timeOfDay('long', UNIT_NS.micros)],
  ...Object.entries(UNIT_NS).flatMap(([unit, ns]): [string, TimeType][] => [
    [`timestamp-${unit}`, timestamp(ns, { isLocal: false })],
    [`local-timestamp-${unit}`, timestamp(ns, { isLocal: true })],
  ]),
]);
