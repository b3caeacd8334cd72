import type { AnyApi, RequestOf, WrittenResponseOf } from '#kafka';
import type { SaslLogin } from '../../access/sasl-login.js';
import type { User } from '../../access/user.js';
import type { HeldFetches } from '../held-fetches.js';
import type { KafkaServer } from '../kafka-server.js';

/** The connection on which a request arrived. */
export interface KafkaClient {
  readonly host: string;
  /** A connection that was accepted later has a higher number. */
  readonly number: number;
  /** The user in whose name requests are carried out. */
  readonly user: User;
  /** The client library's name from ApiVersions, or empty. */
  software: string;
  /** The SASL exchange, or null if none has begun. */
  login: SaslLogin | null;
  /** After SaslHandshake v0, the login's messages and their answers have no Kafka headers. */
  sendsBareTokens: boolean;
  /** Bytes of the records that the running fetch has found so far. */
  fetchedBytes: number;
  readonly heldFetches: HeldFetches;
  /** Switches the connection to this user. The connection closes when the user's credentials become invalid. */
  become(user: User): void;
  /** Runs the tasks of this connection one after the other. */
  inOrder<T>(task: () => Promise<T>): Promise<T>;
}

/** The context of a request, besides its fields. */
export interface KafkaCall {
  readonly server: KafkaServer;
  readonly client: KafkaClient;
  readonly version: number;
  /** The client's own name for itself, or empty. */
  readonly clientId: string;
}

/** Answers the requests of one API. Errors belong in the answer, because a thrown error closes the connection. */
export interface KafkaHandler<A extends AnyApi> {
  readonly api: A;
  /** The lowest advertised version, for clients that look for an older version than those served. */
  readonly offeredFrom?: number;
  /** Which requests may run concurrently with this one: those of other sharing APIs, or of its own API, too. By default none may. */
  readonly sharesConnection?: 'with-others' | 'with-all';
  /** Returns null if the client expects no answer. */
  answer(request: RequestOf<A>, call: KafkaCall): Promise<WrittenResponseOf<A> | null> | WrittenResponseOf<A> | null;
}

export const handler = <A extends AnyApi>(definition: KafkaHandler<A>): KafkaHandler<A> => definition;

// eslint-disable-next-line typescript/no-explicit-any
export type AnyHandler = KafkaHandler<any>;
