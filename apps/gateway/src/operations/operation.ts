import type { Static, TObject } from 'typebox';
import type { PartitionLeader } from '#command-log';
import type { LogTime, Offset } from '#kernel';
import type { EntryCondition, RecordInput } from '#wire';
import type { User } from '../access/user.js';
import type { Json } from '../json/answer-schemas.js';
import type { EntryRead } from '../service/reads/read-path.js';

/** Inputs that each protocol carries differently: REST in headers and raw bodies, Nest TCP in members of the payload. */
export interface Taken {
  /** Null if the client gave none, so that a retry writes again. */
  readonly idempotencyKey: string | null;
  /** The condition that a write depends on; null: there is none. */
  readonly condition: EntryCondition | null;
  readonly value: { readonly bytes: Buffer; readonly contentType: string | null };
  readonly records: readonly RecordInput[];
}

/** The request's user, and its access to the memory for answers. */
export interface Caller {
  readonly user: User;
  /** Resolves when memory for an answer of up to `bytes` is reserved. */
  reserve(bytes: number): Promise<void>;
}

export interface Answer {
  /** JSON text, or an object to serialize. */
  readonly json: string | object | null;
  /** The HTTP status, if it is not the first of the operation's `answers`. */
  readonly status?: number;
  /** The state that the answer reflects: an offset or a position of several partitions, and the leader. */
  readonly reflects?: { readonly offset: Offset | string } & PartitionLeader;
  readonly logTime?: LogTime;
  /** Offset of the record that wrote the entry, from which its ETag is made. */
  readonly entryOffset?: Offset;
  /** The answer must not be cached. */
  readonly isSecret?: true;
  /** An entry, which REST sends as the bytes that were stored. */
  readonly entry?: EntryRead;
}

type NamesIn<Route extends string> = Route extends `${string}:${infer Name}/${infer Rest}`
  ? Name | NamesIn<Rest>
  : Route extends `${string}:${infer Name}`
    ? Name
    : never;

export const namesIn = (route: string): string[] => [...route.matchAll(/:(\w+)/g)].map(([, name]) => name);

/** The values of a route's path parameters. A key is bytes, however the protocol encodes it. */
type InPath<Route extends string> = {
  readonly [Name in NamesIn<Route>]: Name extends 'key' ? Buffer : string;
};

type NoParameters = TObject<Record<never, never>>;

/**
 * One request type of the gateway: its inputs, its answers and its handler. Each operation becomes a REST route and a part of the OpenAPI
 * document (rest/routes.ts). One that names a pattern is also served over Nest TCP (nest-tcp/patterns.ts).
 */
export interface Operation<
  Route extends string = string,
  Query extends TObject = NoParameters,
  Body extends TObject = NoParameters,
  Takes extends keyof Taken = never,
> {
  /** `operationId` in the OpenAPI document. */
  readonly id: string;
  /** Method and path, such as `GET /v1/topics/:topic`. Path parameters are described in rest/route-schema.ts. */
  readonly route: Route;
  /** `{cmd: …}` of Nest TCP. */
  readonly pattern?: string;
  readonly summary: string;
  /** Guarantees and limits, as paragraphs with `code`. They appear in /docs, /openapi.json and docs/reference/rest.md. */
  readonly description?: string;
  readonly query?: Query;
  /** Members of a JSON body. */
  readonly body?: Body;
  readonly takes?: readonly Takes[];
  /** The schemas of the answers by status, as the OpenAPI document has them; the first is that of success. */
  readonly answers: Readonly<Record<number, Json>>;
  run(
    asked: InPath<Route> & Static<Query> & Static<Body> & Pick<Taken, Takes>,
    caller: Caller,
  ): Answer | Promise<Answer>;
}

/** An operation with its parameter types erased. The protocol validates the input against its schemas. */
export interface AnyOperation extends Omit<Operation, 'query' | 'body' | 'takes' | 'run'> {
  readonly query?: TObject;
  readonly body?: TObject;
  readonly takes?: readonly (keyof Taken)[];
  run(asked: object, caller: Caller): Answer | Promise<Answer>;
}

/** Gives `run` the types of the route and the schemas. */
export const operation = <
  const Route extends string,
  Query extends TObject = NoParameters,
  Body extends TObject = NoParameters,
  Takes extends keyof Taken = never,
>(
  defined: Operation<Route, Query, Body, Takes>,
): AnyOperation => defined as AnyOperation;
