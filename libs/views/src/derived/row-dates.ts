/**
 * A derived view stores its rows as JSON, in which a `Date` is a text with a mark (date-marks.ts). A node before 0.7.0 writes no marks, so
 * readers also get a `Date` where the view's declaration shows one: the view lists the field in its option `dates`, or it only filters a
 * topic, whose schema then tells.
 */
import { ProjectionDefinition, emptyView } from '../projection/definition.js';
import { checkedValue } from '../topics/topic-values.js';
import type { DeclaredTopic } from '../topics/topic.js';
import { hasMembers } from '../topics/value-members.js';
import { withMarkedDates } from './date-marks.js';
import { isValidDate } from './rows.js';
import type { ChainStep, ViewStep } from './steps.js';

type Path = readonly string[];

/** Returns a copy in which the members at a path are converted. The path passes through lists, and applies to each element. */
const convertedAt = (value: unknown, path: Path, convert: (member: unknown) => unknown): unknown => {
  if (Array.isArray(value)) return value.map((element) => convertedAt(element, path, convert));
  if (path.length === 0) return convert(value);
  if (!hasMembers(value) || !Object.hasOwn(value, path[0])) return value;
  return { ...value, [path[0]]: convertedAt(value[path[0]], path.slice(1), convert) };
};

const textOf = (member: unknown): unknown => (isValidDate(member) ? member.toJSON() : member);

const dateOf = (member: unknown): unknown => {
  const date = typeof member === 'string' ? new Date(member) : null;
  return date !== null && date.toJSON() === member ? date : member;
};

/** Puts the dates of `parsed` in place of the texts that `stored` has for them. Everything else stays as it is stored. */
const withDatesOf = (stored: unknown, parsed: unknown): unknown => {
  if (isValidDate(parsed)) return parsed.toJSON() === stored ? parsed : stored;
  if (Array.isArray(stored) && Array.isArray(parsed)) return stored.map((each, i) => withDatesOf(each, parsed[i]));
  if (!hasMembers(stored) || !hasMembers(parsed)) return stored;
  return Object.fromEntries(Object.entries(stored).map(([name, each]) => [name, withDatesOf(each, parsed[name])]));
};

/** Returns the last step before this view that makes rows, and does not only drop some. */
const originOf = ({ input }: ViewStep): ChainStep => {
  let step = input;
  while ('input' in step && ['filter', 'during', 'whereExists', 'whereNotExists'].includes(step.kind))
    step = step.input;
  return step;
};

/** The dates in the rows of one derived view. */
export class RowDates {
  /** The fields of the option `dates`, with those of a view that this one only filters. */
  private readonly paths: readonly Path[];
  /** The topic that the view only filters, if there is one. */
  private readonly topic: DeclaredTopic | undefined;

  constructor(view: ViewStep) {
    const { dates = [] } = view.options;
    const origin = originOf(view);
    const inner = origin.kind === 'view' ? new RowDates(origin) : null;
    this.paths = [...(inner?.paths ?? []), ...dates.map((field) => field.split('.'))];
    // The `map` that follows a declared topic is the one that parses its rows.
    this.topic = origin.kind === 'map' && origin.input.kind === 'table' ? origin.input.declared : undefined;
  }

  /** Returns a stored row with its marked dates, and with a `Date` in the fields of `dates`. */
  parse(text: string, stored: unknown = JSON.parse(text)): unknown {
    let converted = withMarkedDates(stored, text);
    for (const path of this.paths) converted = convertedAt(converted, path, dateOf);
    return converted;
  }

  /** Returns a row as a typed client gets it. `json` returns a new copy of the stored row each time, since a schema may change its input. */
  read(key: string, text: string, json: () => unknown): unknown {
    const { topic } = this;
    const row = this.parse(text, json());
    if (topic === undefined) return row;
    try {
      return withDatesOf(row, checkedValue(topic, { key, type: null }, json()));
    } catch {
      // The row has passed the node's schema. During a deployment the reader may have another, which must not hide the row.
      return row;
    }
  }
}

/** The name, version and indexes of a derived view. Its index functions get rows with dates, and a date that they return stands for its text. */
export class ResultDefinition extends ProjectionDefinition {
  private readonly dates: RowDates;

  /** @throws TidelineError `bad-option` */
  constructor(view: ViewStep) {
    super(emptyView({ ...view.options, topic: 'none' }));
    this.dates = new RowDates(view);
  }

  override parse(text: string): unknown {
    return this.dates.parse(text);
  }

  protected override callIndex(number: number, row: unknown, key: string): unknown {
    return convertedAt(super.callIndex(number, row, key), [], textOf);
  }
}
