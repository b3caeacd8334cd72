/**
 * The messages of a logical replication stream with the plug-in pgoutput, protocol 1, with values as text. Numbers are big-endian.
 *
 *     k  keepalive   u64 end of what was sent · u64 time · u8 wants an answer
 *     w  data        u64 start · u64 end · u64 time · one of:
 *        B  begin      u64 commit's LSN · u64 commit's time · u32 xid
 *        C  commit     u8 · u64 commit's LSN · u64 LSN after the commit · u64 time
 *        R  relation   u32 oid · schema · name · u8 identity · u16 count × (u8 flags · name · u32 type · u32 modifier)
 *        I  insert     u32 oid · N tuple
 *        U  update     u32 oid · [K or O tuple] · N tuple          K has the former key, O the former row
 *        D  delete     u32 oid · K or O tuple
 *        T  truncate   u32 count · u8 options · count × u32 oid
 *        M  message    u8 is transactional · u64 LSN · prefix · u32 length · content
 *     tuple = u16 count × (n null | u unchanged | t u32 length · text)
 *
 * Names end with a zero byte. Times are microseconds since 2000.
 */

import { textOfBytes } from './table-rows.js';

const EPOCH_MS = Date.UTC(2000, 0, 1);
const DATA_HEAD_BYTES = 25;
const FEEDBACK_BYTES = 34;

export interface Relation {
  readonly oid: number;
  readonly schema: string;
  readonly name: string;
  /** `isIdentity` says that the column is a part of the replica identity. */
  readonly columns: readonly { readonly name: string; readonly type: number; readonly isIdentity: boolean }[];
}

/** Undefined stands for a large value that an update has not changed. */
export type StreamedTuple = (string | null | undefined)[];

/** A promise says that the listener has to ask the server first. The next message must wait for it. */
export type Taken = void | Promise<void>;

export interface PgoutputListener {
  keepalive(end: number, wantsAnswer: boolean): void;
  begin(position: number, time: number, xid: number): void;
  commit(end: number): void;
  relation(relation: Relation): void;
  /** Returns false if the table's rows need not be decoded. */
  follows(oid: number): boolean;
  /** `former` is null for an insert, and for an update of a table with the default identity that keeps the key. */
  row(oid: number, row: StreamedTuple | null, former: StreamedTuple | null, isInsert: boolean): Taken;
  truncate(oid: number): void;
  /** `position` is null within a transaction. */
  message(prefix: string, content: Buffer, position: number | null): Taken;
}

export const lsnOf = (text: string): number => {
  const [high, low] = text.split('/');
  return Number.parseInt(high, 16) * 2 ** 32 + Number.parseInt(low, 16);
};

export const lsnText = (lsn: number): string =>
  `${Math.floor(lsn / 2 ** 32).toString(16)}/${(lsn % 2 ** 32).toString(16)}`;

/** Encodes the message that tells the server that it may forget the log before this position. It asks for a keepalive. */
export const feedbackOf = (position: number): Buffer => {
  const message = Buffer.alloc(FEEDBACK_BYTES);
  message.write('r');
  // The position stands for what is written, flushed and applied.
  for (const at of [1, 9, 17]) message.writeBigUInt64BE(BigInt(position), at);
  message[FEEDBACK_BYTES - 1] = 1;
  return message;
};

export class PgoutputDecoder {
  private bytes: Buffer = Buffer.alloc(0);
  private at = 0;

  constructor(private readonly listener: PgoutputListener) {}

  decode(message: Buffer): Taken {
    const { listener } = this;
    [this.bytes, this.at] = [message, 0];
    if (this.letter() === 'k') return listener.keepalive(this.u64(), message.at(-1) === 1);
    this.at = DATA_HEAD_BYTES;
    const kind = this.letter();
    if (kind === 'I' || kind === 'U' || kind === 'D') return this.row(kind);
    if (kind === 'B') return listener.begin(this.u64(), EPOCH_MS + Math.floor(this.u64() / 1000), this.u32());
    if (kind === 'C') return listener.commit(this.skip(9).u64());
    if (kind === 'R') return listener.relation(this.relation());
    if (kind === 'M') return this.message();
    if (kind !== 'T') return;
    let count = this.u32();
    for (this.skip(1); count > 0; count--) listener.truncate(this.u32());
  }

  private row(kind: 'I' | 'U' | 'D'): Taken {
    const oid = this.u32();
    if (!this.listener.follows(oid)) return;
    const isFormer = this.letter() !== 'N';
    const first = this.tuple();
    const row = !isFormer ? first : kind === 'U' ? this.skip(1).tuple() : null;
    return this.listener.row(oid, row, isFormer ? first : null, kind === 'I');
  }

  private tuple(): StreamedTuple {
    const tuple: StreamedTuple = [];
    for (let left = this.u16(); left > 0; left--) {
      const kind = this.letter();
      tuple.push(kind === 't' ? this.text(this.u32()) : kind === 'n' ? null : undefined);
    }
    return tuple;
  }

  private relation(): Relation {
    const [oid, schema, name] = [this.u32(), this.name(), this.name()];
    const columns = Array.from({ length: this.skip(1).u16() }, () => {
      const column = { isIdentity: this.bytes[this.at++] === 1, name: this.name(), type: this.u32() };
      this.skip(4);
      return column;
    });
    return { oid, schema, name, columns };
  }

  private message(): Taken {
    const isTransactional = this.bytes[this.at++] === 1;
    const position = this.u64();
    return this.listener.message(this.name(), this.bytes.subarray(this.skip(4).at), isTransactional ? null : position);
  }

  private skip(bytes: number): this {
    this.at += bytes;
    return this;
  }

  private letter(): string {
    return String.fromCharCode(this.bytes[this.at++]);
  }

  private u16(): number {
    return this.bytes.readUInt16BE(this.skip(2).at - 2);
  }

  private u32(): number {
    return this.bytes.readUInt32BE(this.skip(4).at - 4);
  }

  private u64(): number {
    return this.u32() * 2 ** 32 + this.u32();
  }

  private text(length: number): string {
    return textOfBytes(this.bytes, this.at, this.skip(length).at);
  }

  private name(): string {
    const name = this.text(this.bytes.indexOf(0, this.at) - this.at);
    this.at++;
    return name;
  }
}
