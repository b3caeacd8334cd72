import { FIRST_PROGRAM, RECORD_BYTES_MAX, asOffset } from '#kernel';
import { ALSO, encodeOp, resultToJson } from '#wire';
import type { ApplyResult, Entry } from '../state/entries.js';
import { flaggedCommand, otherKeysOf } from '../types/built-in-types.js';
import { CommandTable } from '../types/command-table.js';
import type { DataType } from '../types/data-type.js';
import { MapView } from '../map/map-view.js';
import { BatchSource } from './batch-source.js';
import { LIST_ROW, elementsOf, rowOf } from '../types/row.js';
import { SCORED_ROW, membersIn } from '../types/sorted-set/scored-row.js';
import { allEntriesOf, storedStreamOf } from '../types/stream/stored-stream.js';

export type Argument = string | number | Uint8Array;

const argumentBytes = (argument: Argument): Buffer =>
  typeof argument === 'object' ? Buffer.from(argument) : Buffer.from(String(argument));

/** One key of a view with some data types, for testing commands. */
export class TypedEntry {
  readonly source = new BatchSource();
  readonly view: MapView;
  readonly key = Buffer.from('k');
  /** The cluster level whose flags the commands of `apply` get. */
  level = FIRST_PROGRAM.level;
  recordBytesMax = RECORD_BYTES_MAX;
  private readonly table: CommandTable;

  constructor(readonly dataTypes: readonly DataType[]) {
    this.view = new MapView({ dataTypes });
    this.table = new CommandTable(dataTypes);
  }

  /** Applies the command as a record of its own. */
  apply(name: string, args: readonly Argument[] = [], ttlMs?: number): ApplyResult {
    const offset = asOffset(this.source.nextOffset);
    const op = flaggedCommand(encodeOp(name, args.map(argumentBytes)), this.level, this.recordBytesMax);
    this.view.applyBatches(this.source.records([{ key: this.key, op, ...(ttlMs === undefined ? {} : { ttlMs }) }]));
    return this.view.results({ firstOffset: offset, lastOffset: offset })[0];
  }

  /** A command on some key, with a record for each key that it works on. */
  applyTo(key: string, name: string, args: readonly Argument[]): ApplyResult {
    const bytes = args.map(argumentBytes);
    const also = otherKeysOf(name, bytes).map((other) => ({ key: other, op: encodeOp(ALSO, []) }));
    this.view.applyBatches(this.source.records([...also, { key: Buffer.from(key), op: encodeOp(name, bytes) }]));
    return this.view.results({ firstOffset: this.view.offset, lastOffset: this.view.offset })[0];
  }

  /** The command's result; the code if it had no effect. */
  run(name: string, ...args: readonly Argument[]): unknown {
    const { ok, code, value } = this.apply(name, args);
    if (!ok) return code;
    return value === null ? undefined : JSON.parse(resultToJson(value));
  }

  /** Returns the code with which a gateway would reject the command before it appends. */
  problem(name: string, ...args: readonly Argument[]): string | null {
    return this.table.check(name, args.map(argumentBytes), { key: this.key, value: null })?.code ?? null;
  }

  put(value: string, contentType?: string): void {
    const headers = contentType === undefined ? [] : [{ name: 'content-type', value: Buffer.from(contentType) }];
    this.view.applyBatches(this.source.records([{ key: this.key, value: Buffer.from(value), headers }]));
  }

  get entry(): Entry | null {
    return this.view.get(this.key, this.view.logTime);
  }
}

/** The elements of the state of a list, a set or a hash. */
export const readElements = (value: Buffer): string[] =>
  elementsOf(rowOf(LIST_ROW, { value })).map((element) => element.toString('latin1'));

/** The scores and members of the state of a sorted set, in turn. */
export const readScores = (value: Buffer): string[] =>
  membersIn(rowOf(SCORED_ROW, { value })).flatMap(({ member, score }) => [String(score), member.toString('latin1')]);

/** The fields and values of each entry of a stream, by its state. */
export const readStream = (value: Buffer): string[][] =>
  allEntriesOf(storedStreamOf({ value })).map(({ elements }) => elements.map((element) => element.toString('latin1')));
