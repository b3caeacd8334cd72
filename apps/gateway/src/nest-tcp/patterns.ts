import { Logger } from '@nestjs/common';
import type { TcpContext } from '@nestjs/microservices';
import { Type, type TProperties } from 'typebox';
import { CONTENT_TYPE_HEADER, ERROR_CODES, TidelineError } from '#kernel';
import type { JsonConnection } from '#net/nest';
import { checkParsedJson } from '#platform';
import { recordToJson } from '#wire';
import type { Access } from '../access/access.js';
import type { User } from '../access/user.js';
import { changeToJson } from '../json/answers.js';
import { recordsOfJson } from '../json/records-body.js';
import { parameters, reject, requestCheck, text, type Given } from '../json/request-schema.js';
import { tag, tagOf, tailOf, tailParameters, watchOf, watchParameters } from '../json/requests.js';
import { namesIn, type AnyOperation, type Taken } from '../operations/operation.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { writeCondition } from '../service/records/entry-precondition.js';
import { reserving } from '../service/memory/reserving.js';
import { recordOfJson } from '../service/records/record-json.js';
import { formatPosition } from '../service/streams/stream-position.js';
import { checkIdempotencyKey } from '../service/writes/write-path.js';

export type PatternHandler = (payload: unknown, context: TcpContext) => unknown;

const anything = Type.Optional(Type.Unknown());

/** The payload members that replace REST's path parameters. */
const NAMES: Readonly<Record<string, TProperties>> = {
  topic: { topic: Type.String({ default: 'default' }) },
  view: { view: Type.String({ default: 'default' }) },
  key: { key: anything, keyBase64: anything },
  group: { group: Type.String() },
};

/** The payload members that replace REST's headers and raw bodies. */
const TAKEN: Readonly<Record<keyof Taken, TProperties>> = {
  idempotencyKey: { idempotencyKey: text('As the header Idempotency-Key') },
  condition: { ifMatch: tag, ifNoneMatch: tag },
  value: { value: anything, valueBase64: anything, contentType: text('Of the value') },
  records: { records: anything },
};

/**
 * `{cmd: …}` for clients of Nest's own TCP transport: the operations that name a pattern, streams, and `login`. Payloads and answers are REST's, see
 * docs/reference/rest.md; topics and views are `default` unless named.
 */
export class Patterns {
  readonly handlers = new Map<string, PatternHandler>();
  /** The members of each pattern's payload. */
  readonly payloads = new Map<string, TProperties>();
  private readonly logger = new Logger('Patterns');
  /** Users by the connections on which they have logged in. */
  private readonly users = new WeakMap<object, User>();

  constructor(
    private readonly services: ProtocolServices,
    private readonly access: Access,
    operations: readonly AnyOperation[],
  ) {
    const login = { user: text('Its name'), password: text('Of the user'), token: text('Instead of both') };
    this.add('login', login, (given, context) => this.logIn(given, context));
    for (const operation of operations)
      if (operation.pattern !== undefined) this.addOperation(operation, operation.pattern);
    this.add('tail', { ...NAMES['topic'], ...tailParameters }, (given, context) => this.tail(given as never, context));
    this.add('watch', { ...NAMES['view'], ...watchParameters }, (given, context) =>
      this.watch(given as never, context),
    );
  }

  private add<P extends TProperties>(
    cmd: string,
    members: P,
    handle: (given: Given<P>, context: TcpContext) => unknown,
  ): void {
    this.payloads.set(cmd, members);
    const check = requestCheck(parameters(members));
    const { jsonDepthMax } = this.services.limits;
    this.handlers.set(cmd, async (payload, context) => {
      try {
        // JSON.parse has built the payload without the checks of a REST body.
        checkParsedJson(payload, jsonDepthMax);
        return await handle(check(payload ?? null) as Given<P>, context);
      } catch (error) {
        throw this.shown(error);
      }
    });
  }

  /** Returns the error to send to the client. The message of an unexpected error goes only to the log. */
  private shown(error: unknown): TidelineError {
    if (error instanceof TidelineError) return error;
    this.logger.error(error);
    return new TidelineError('internal', ERROR_CODES.internal.summary);
  }

  private addOperation({ route, query, body, takes = [], run }: AnyOperation, cmd: string): void {
    const names = namesIn(route);
    const parts = [...names.map((name) => NAMES[name]), query?.properties, body?.properties];
    const members: TProperties = Object.assign({}, ...parts, ...takes.map((name) => TAKEN[name]));
    this.add(cmd, members, async (given, context) => {
      const asked: Record<string, unknown> = { ...given };
      if (names.includes('key')) asked['key'] = this.keyOf(given);
      for (const name of takes) asked[name] = await this.taken(name, given);
      const user = this.userOf(context);
      const { json } = await reserving(this.services.memory, (reserve) => run(asked, { user, reserve }));
      return typeof json === 'string' ? (JSON.parse(json) as unknown) : json;
    });
  }

  private taken(name: keyof Taken, given: Readonly<Record<string, unknown>>): Taken[typeof name] | Promise<unknown> {
    const { limits } = this.services;
    switch (name) {
      case 'idempotencyKey':
        return checkIdempotencyKey(given['idempotencyKey'], 'idempotencyKey');
      case 'condition':
        return writeCondition(tagOf(given['ifMatch'] as string), tagOf(given['ifNoneMatch'] as string));
      case 'records':
        return recordsOfJson({ records: given['records'] }, limits);
      case 'value': {
        const { value, headers = [] } = recordOfJson(
          { value: given['value'], valueBase64: given['valueBase64'] },
          limits,
        );
        const type = headers.find((header) => header.name === CONTENT_TYPE_HEADER)?.value;
        const contentType =
          (given['contentType'] as string | undefined) ?? (type ? Buffer.from(type).toString() : null);
        return { bytes: value as Buffer, contentType };
      }
    }
  }

  /** Streams items `{position, record}`. `lastEventId: position` resumes after an item. */
  private async tail(
    given: Given<typeof tailParameters> & { readonly topic: string },
    context: TcpContext,
  ): Promise<AsyncIterable<object>> {
    const { services } = this;
    const stream = await services.tail(this.userOf(context), tailOf(given.topic, given, services));
    const first = given.positions ? [{ position: stream.positionText }] : [];
    return mapped(stream, first, ({ partition, record }) => ({
      position: stream.positionText,
      record: JSON.parse(recordToJson(record, partition, services.jsonCheckOf(given.topic))) as unknown,
    }));
  }

  /**
   * Items `{event: 'put', entry, position}`, `{event: 'delete' | 'expire', key, offset, position}`, once `{event: 'live', position}`, and `{event: 'restart'}`
   * if the view cannot tell what changed since `lastEventId`.
   */
  private async watch(
    given: Given<typeof watchParameters> & { readonly view: string },
    context: TcpContext,
  ): Promise<AsyncIterable<object>> {
    const { services } = this;
    const stream = await services.watch(this.userOf(context), watchOf(given.view, given));
    return mapped(stream, [], (item) => {
      const { type: event } = item;
      if (item.type === 'live') return { event, position: formatPosition(item.positions) };
      const { positionText: position } = stream;
      if (item.type === 'restart') return { event, position, code: item.error.code, message: item.error.message };
      const json = JSON.parse(changeToJson(item, services.jsonCheckOf(given.view))) as object;
      return { event, ...(item.type === 'put' ? { entry: json } : json), position };
    });
  }

  /** Authenticates the connection with a name and password, or a token. Requests sent after the answer run as that user. */
  private async logIn(
    { user: name, password, token }: { readonly user?: string; readonly password?: string; readonly token?: string },
    context: TcpContext,
  ): Promise<object> {
    const connection = context.getSocketRef() as JsonConnection;
    const secret = token ?? password ?? reject('password', 'is needed, or token');
    const address = connection.netSocket.remoteAddress ?? '';
    const user = await this.access.identify({ name: name ?? null, secret }, { door: 'nest-tcp', address });
    this.users.set(connection, user);
    return { user: user.name };
  }

  private userOf(context: TcpContext): User {
    return this.users.get(context.getSocketRef() as object) ?? this.access.guest('nest-tcp');
  }

  private keyOf({ key, keyBase64 }: Readonly<Record<string, unknown>>): Buffer {
    return (
      (recordOfJson({ key, keyBase64, value: null }, this.services.limits).key as Buffer | null) ??
      reject('key', 'is needed')
    );
  }
}

/** Yields `first`, then the stream's items converted by `toJson`. */
const mapped = <Item>(
  stream: AsyncIterable<Item>,
  first: readonly object[],
  toJson: (item: Item) => object,
): AsyncIterable<object> => ({
  [Symbol.asyncIterator]() {
    const items = stream[Symbol.asyncIterator]();
    const waiting = [...first];
    return {
      next: async () => {
        const value = waiting.shift();
        if (value !== undefined) return { value };
        const next = await items.next();
        return next.done ? next : { value: toJson(next.value) };
      },
      return: async () => {
        await items.return!();
        return { done: true, value: undefined };
      },
    };
  },
});
