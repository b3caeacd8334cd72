import { toUSVString } from 'node:util';
import {
  Metadata,
  status,
  type ServerInterceptor,
  type ServerInterceptingCall,
  type ServiceError,
} from '@grpc/grpc-js';
import { ERROR_CODES, isMemoryFull, type ErrorCode } from '#kernel';
import { toProblem } from '#platform';

/** The gRPC status for each HTTP status. A write is UNAVAILABLE only if it had no effect, because clients retry that automatically. */
const STATUS_OF_HTTP: Readonly<Record<number, status>> = {
  401: status.UNAUTHENTICATED,
  403: status.PERMISSION_DENIED,
  404: status.NOT_FOUND,
  405: status.UNIMPLEMENTED,
  409: status.FAILED_PRECONDITION,
  412: status.FAILED_PRECONDITION,
  429: status.RESOURCE_EXHAUSTED,
  500: status.INTERNAL,
  503: status.UNAVAILABLE,
  504: status.DEADLINE_EXCEEDED,
};

/** Error codes for which gRPC has a more specific status than HTTP. */
const STATUS_OF_CODE: Readonly<Partial<Record<ErrorCode, status>>> = {
  'offset-out-of-range': status.OUT_OF_RANGE,
  'topic-exists': status.ALREADY_EXISTS,
};

/** Metadata is printable ASCII. */
const asciiJson = (value: unknown): string =>
  JSON.stringify(value).replace(/[^ -~]/g, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`);

/** Clients accept at most 8 KiB of trailers. */
const DETAILS_CHARS_MAX = 4096;

/** An error as a status, with the code, the outcome of a write and the details in the trailing metadata. */
export const errorAnswer = (thrown: unknown, isWrite: boolean): Pick<ServiceError, 'code' | 'details' | 'metadata'> => {
  const { status: http, body } = toProblem(thrown, { write: isWrite });
  const metadata = new Metadata();
  metadata.set('tideline-code', body.code);
  if (body.outcome !== undefined) metadata.set('tideline-outcome', body.outcome);
  const about = body.details === undefined ? '' : asciiJson(body.details);
  if (about !== '' && about.length <= DETAILS_CHARS_MAX) metadata.set('tideline-details', about);
  const code = isMemoryFull({ details: {}, ...body })
    ? status.RESOURCE_EXHAUSTED
    : (STATUS_OF_CODE[body.code] ?? STATUS_OF_HTTP[http] ?? status.INVALID_ARGUMENT);
  return { code, details: toUSVString(body.detail), metadata };
};

type PartialStatus = Parameters<ServerInterceptingCall['sendStatus']>[0];

/** Error codes for the statuses that grpc-js raises itself. Any other status means an undecodable request. */
const CODE_OF_STATUS: Readonly<Partial<Record<status, ErrorCode>>> = {
  [status.DEADLINE_EXCEEDED]: 'timeout',
  [status.NOT_FOUND]: 'not-found',
  [status.RESOURCE_EXHAUSTED]: 'request-too-large',
  [status.UNKNOWN]: 'internal',
};
/** Matches grpc-js's messages for an answer that it cannot send. They have the same status as an undecodable request. */
const ANSWER_FAILED = /^(Error serializing|Error writing|Internal server error)/;

/** Gives a code and an outcome to the errors that grpc-js raises without asking a method. `writes` has the paths of methods that write. */
export const codedErrors =
  (writes: ReadonlySet<string>): ServerInterceptor =>
  ({ path }, call) => {
    const sendStatus = call.sendStatus.bind(call);
    const coded = (ending: PartialStatus): PartialStatus => {
      const known = CODE_OF_STATUS[ending.code ?? status.UNKNOWN];
      const code = known ?? (ANSWER_FAILED.test(ending.details ?? '') ? 'internal' : 'bad-request');
      const metadata = new Metadata();
      metadata.set('tideline-code', code);
      if (writes.has(path)) metadata.set('tideline-outcome', ERROR_CODES[code].outcome);
      return { ...ending, metadata };
    };
    // grpc-js also sends its own errors through `sendStatus`. Only the gateway's errors already have metadata.
    call.sendStatus = (ending) => sendStatus(ending.code === status.OK || ending.metadata ? ending : coded(ending));
    return call as ServerInterceptingCall;
  };
