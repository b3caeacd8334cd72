import { doubleText, type Reply, type RespVersion } from '../resp-writer.js';
import { int64Of } from './amended-functions.js';
import { TYPE } from './lua-api.js';
import type { LuaStack } from './lua-stack.js';
import { checkOutput } from './script-limits.js';

/** Tables that are nested deeper are an error within the reply. */
const DEPTH_MAX = 1000;
/** The bytes that each value of a reply counts with besides its text. */
const VALUE_BYTES = 32;

/** Pushes a table with one field that has a text, such as `{ err = … }`. */
export const pushTagged = (lua: LuaStack, field: 'ok' | 'err', text: string): void => {
  lua.pushTable();
  lua.pushBytes(Buffer.from(text));
  lua.setField(field);
};

const pushList = (lua: LuaStack, replies: readonly Reply[], version: RespVersion): void => {
  lua.reserve();
  lua.pushTable(replies.length);
  for (let i = 0; i < replies.length; i++) {
    pushReply(lua, replies[i], version);
    lua.setItem(i + 1);
  }
};

/** Pushes `{ map = … }` or `{ set = … }`. */
const pushKeyed = (lua: LuaStack, field: 'map' | 'set', pairs: readonly (readonly [Reply, Reply])[]): void => {
  lua.reserve();
  lua.pushTable();
  lua.pushTable();
  for (const pair of pairs) {
    for (const part of pair) pushReply(lua, part, 3);
    lua.api.lua_settable(lua.L, -3);
  }
  lua.setField(field);
};

const TRUE: Reply = { tag: 'boolean', value: true };

/** Pushes the Lua value of a command's reply, as a client of this protocol version would get it. */
export const pushReply = (lua: LuaStack, reply: Reply, version: RespVersion): void => {
  switch (reply.tag) {
    case 'none':
    case 'no-list':
    case 'nothing':
      return version === 2 ? lua.pushBoolean(false) : lua.pushNil();
    case 'ok':
      return pushTagged(lua, 'ok', 'OK');
    case 'word':
      return pushTagged(lua, 'ok', reply.value);
    case 'error':
      return pushTagged(lua, 'err', reply.value);
    case 'boolean':
      return lua.pushBoolean(reply.value);
    case 'integer':
      return lua.pushNumber(reply.value);
    case 'bytes':
    case 'raw':
      return lua.pushBytes(reply.value);
    case 'text':
    case 'json':
      return lua.pushBytes(Buffer.from(reply.value));
    case 'double':
      if (version === 2) return lua.pushText(doubleText(reply.value));
      lua.pushTable();
      lua.pushNumber(reply.value);
      return lua.setField('double');
    case 'map':
    case 'pairs':
    case 'by-key': {
      if (version === 3 && reply.tag !== 'pairs') return pushKeyed(lua, 'map', reply.value);
      const isNested = version === 3 || reply.tag === 'by-key';
      const items = isNested ? reply.value.map((value): Reply => ({ tag: 'list', value })) : reply.value.flat();
      return pushList(lua, items, version);
    }
    default: {
      if (version === 2 || reply.tag !== 'set') return pushList(lua, reply.value, version);
      const pairs = reply.value.map((member) => [member, TRUE] as const);
      return pushKeyed(lua, 'set', pairs);
    }
  }
};

/** The bytes of the replies that scripts have made for one command of a client. The scripts of a transaction share them. */
export interface ReplySize {
  replyBytes: number;
}

/** Reads the reply that a client gets for the value that its script returns. */
export class ReplyReader {
  constructor(
    private readonly lua: LuaStack,
    /** The version that the script has chosen with `redis.setresp`. */
    private readonly version: RespVersion,
    private readonly size: ReplySize,
  ) {}

  /** Pops the value on top of the stack. @throws ScriptStopped */
  take(depth = 0): Reply {
    const reply = this.read(depth);
    this.lua.pop();
    return reply;
  }

  private count(bytes: number): void {
    checkOutput((this.size.replyBytes += bytes), 'a reply');
  }

  private bytes(): Buffer {
    const bytes = this.lua.bytes(-1);
    this.count(bytes.length);
    return bytes;
  }

  private read(depth: number): Reply {
    const { lua } = this;
    this.count(VALUE_BYTES);
    switch (lua.type(-1)) {
      case TYPE.string:
        return { tag: 'bytes', value: this.bytes() };
      case TYPE.number: {
        const value = Math.trunc(lua.number(-1));
        if (Number.isSafeInteger(value)) return { tag: 'integer', value: value + 0 };
        return { tag: 'raw', value: Buffer.from(`:${int64Of(value)}\r\n`) };
      }
      case TYPE.boolean:
        if (this.version === 3) return { tag: 'boolean', value: lua.isTrue(-1) };
        return lua.isTrue(-1) ? { tag: 'integer', value: 1 } : { tag: 'none' };
      case TYPE.table:
        if (depth === DEPTH_MAX || !lua.reserve()) return { tag: 'error', value: 'ERR reached lua stack limit' };
        return this.tagged(depth + 1) ?? this.list(depth + 1);
      default:
        return { tag: 'none' };
    }
  }

  /** Returns what `read` makes of a field of the table on top, or null if the field has another type. */
  private field<Value>(name: string, type: number, read: () => Value): Value | null {
    const value = this.lua.pushField(-1, name) === type ? read() : null;
    this.lua.pop();
    return value;
  }

  /** Returns the reply for a table such as `{ ok = … }`, or null for a list. */
  private tagged(depth: number): Reply | null {
    const { lua } = this;
    const text = (): string => this.bytes().toString();
    return (
      this.field<Reply>('err', TYPE.string, () => ({ tag: 'error', value: text() })) ??
      this.field<Reply>('ok', TYPE.string, () => ({ tag: 'word', value: text() })) ??
      this.field<Reply>('double', TYPE.number, () => ({ tag: 'double', value: lua.number(-1) })) ??
      this.field<Reply>('big_number', TYPE.string, () => ({ tag: 'bytes', value: this.bytes() })) ??
      this.field('verbatim_string', TYPE.table, () =>
        this.field<Reply>('string', TYPE.string, () => ({ tag: 'text', value: text() })),
      ) ??
      this.field<Reply>('map', TYPE.table, () => ({
        tag: 'map',
        value: this.pairs(() => [this.copyOf(-2, depth), this.copyOf(-1, depth)] as const),
      })) ??
      this.field<Reply>('set', TYPE.table, () => ({ tag: 'set', value: this.pairs(() => this.copyOf(-2, depth)) }))
    );
  }

  private pairs<Item>(read: () => Item): Item[] {
    const items: Item[] = [];
    this.lua.forEachPair(() => void items.push(read()));
    return items;
  }

  private copyOf(at: number, depth: number): Reply {
    this.lua.api.lua_pushvalue(this.lua.L, at);
    return this.take(depth);
  }

  /** The items up to the first nil. */
  private list(depth: number): Reply {
    const value: Reply[] = [];
    while (this.lua.pushItem(-1, value.length + 1) !== TYPE.nil) value.push(this.take(depth));
    this.lua.pop();
    return { tag: 'list', value };
  }
}
