import { DeadLetterPage, array, boolean, integer, integers, object, pageOf, ref, string } from '#api';
import { NO_OFFSET, type Offset } from '#kernel';
import type { User } from '../access/user.js';
import { dataHeaders, json } from '../json/answer-schemas.js';
import { deadLettersToJson } from '../json/answers.js';
import { parameters, reject, wholeNumberOr } from '../json/request-schema.js';
import { consistencyParameters, cursor } from '../json/requests.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { discardAll, discardOne, knownDeadLetter, deadLetterAt } from '../service/dead-letters.js';
import { skipStoppedCalls } from '../service/skips.js';
import { formatPosition, parsePosition } from '../service/streams/stream-position.js';
import { operation } from './operation.js';

const LIMIT_MAX = 1000;
const FROM_START = { partition: 0, offset: NO_OFFSET };
const PAGE_QUERY = parameters({
  limit: wholeNumberOr(100, 'Maximum number of events', 1, LIMIT_MAX),
  cursor,
  timeoutMs: consistencyParameters.timeoutMs,
});

const positionOf = (text: string, name: string): { readonly partition: number; readonly offset: Offset } => {
  const [[partition, offset], ...more] = parsePosition(text, name);
  return more.length > 0 ? reject(name, 'is one position, such as 0:12') : { partition, offset };
};

const answerForAll = (name: string, effect: string) =>
  json(
    `The offsets at which every node ${effect}, and the number of events and rows that are still listed`,
    object({ [name]: array(object(integers('partition', 'offset'))), deadLetters: integer, more: boolean }),
  );

/** Operations that list, replay and discard skipped events, and list left-out rows and late events. */
export const deadLetterOperations = (services: ProtocolServices) => {
  const { reads, writes, topics, limits } = services;
  const leftOf = async (user: User, view: string): Promise<{ deadLetters: number; more: boolean }> => {
    const { events, more } = await reads.parked(user, view, { after: FROM_START, limit: LIMIT_MAX });
    return { deadLetters: events.length, more };
  };
  const pageText = async (...asked: Parameters<typeof reads.parked>): Promise<string> => {
    const { events, more } = await reads.parked(...asked);
    const last = events.at(-1);
    const next = more && last ? formatPosition(new Map([[last.partition, last.offset]])) : null;
    return deadLettersToJson(events, next, services);
  };
  return [
    operation({
      id: 'listDeadLetters',
      route: 'GET /v1/views/:view/dead-letters',
      summary:
        'Lists the events that a view has skipped, oldest first, and then the rows that a derived view leaves out, paginated',
      description: 'A row that a derived view has left out has `isRow`. It can be neither replayed nor discarded.',
      query: PAGE_QUERY,
      answers: { 200: json('A page', DeadLetterPage) },
      run: async ({ view, limit, cursor: given, timeoutMs }, { user, reserve }) => {
        const after = given ? positionOf(given, 'cursor') : FROM_START;
        await reserve(limits.scanBytesMax);
        return { json: await pageText(user, view, { after, limit, timeoutMs }) };
      },
    }),
    operation({
      id: 'listLateEvents',
      route: 'GET /v1/views/:view/late-events',
      summary: 'Lists the events that came too late for a stream, by partition and offset, paginated',
      description:
        'Each partition keeps its last 1,000, within 4 MiB. ' +
        "`lateMs` says how far the stream's time had passed the event. It is 0 if the event came in time by its timestamp. " +
        'An event whose timestamp was more than five minutes ahead of its append has `aheadMs`.',
      query: PAGE_QUERY,
      answers: { 200: json('A page', pageOf({ events: array(ref('LateEvent')) })) },
      run: async ({ view, limit, cursor: given, timeoutMs }, { user, reserve }) => {
        const after = given ? positionOf(given, 'cursor') : FROM_START;
        await reserve(limits.scanBytesMax);
        return { json: await pageText(user, view, { after, limit, isLate: true, timeoutMs }) };
      },
    }),
    operation({
      id: 'replayDeadLetters',
      route: 'POST /v1/views/:view/dead-letters/replay',
      summary: 'Retries all skipped events; those that fail again remain listed',
      description:
        'Each event is applied to the current state of its key. ' +
        'Replays and discards need the right `admin`, and append a record without a key to the topic, of the type `tideline.replay` or `tideline.discard`. ' +
        'So a topic of an external Kafka needs `--kafka-write`, and its other readers see that record. ' +
        'A discard that a client appends itself is refused.',
      answers: { 200: answerForAll('replays', 'runs the retry') },
      run: async ({ view }, { user }) => {
        user.allowAll('admin', view);
        const replays = [];
        for (const [partition, { topic }] of (await topics.deadLetterPlaces(view)).entries()) {
          if (topic.derived) continue;
          const { offset } = await writes.replay(user, view, { partition, offset: null });
          replays.push({ partition, offset });
        }
        return { json: { replays, ...(await leftOf(user, view)) } };
      },
    }),
    operation({
      id: 'replayDeadLetter',
      route: 'POST /v1/views/:view/dead-letters/:position/replay',
      summary: 'Retries one skipped event',
      answers: {
        200: json(
          'Whether the event was applied, and the error if it was not',
          object({ partition: integer, offset: integer, applied: boolean }, { error: string }),
          dataHeaders,
        ),
      },
      run: async ({ view, position }, { user }) => {
        user.allowAll('admin', view);
        const { partition, offset } = positionOf(position, 'position');
        await knownDeadLetter(services, { user, view }, { partition, offset });
        const write = await writes.replay(user, view, { partition, offset });
        const left = await deadLetterAt(services, { user, view }, { partition, offset });
        const answer = { partition, offset: write.offset, applied: left === null };
        return { json: left === null ? answer : { ...answer, error: left.error }, reflects: write };
      },
    }),
    operation({
      id: 'skipStoppedRecords',
      route: 'POST /v1/views/:view/skip',
      summary:
        'Lets a view go on that has halted because a function did not return, and lists those records as skipped events',
      description:
        'It needs the right `admin`, and appends a record of the type `tideline.discard` to each such partition. ' +
        'A node that has finished the function builds the view anew without the record. A replay applies it once the code is mended.',
      answers: {
        200: json(
          'The records that were skipped. For a timer, the offset is that of its state',
          object({ skipped: array(object({ topic: string, ...integers('partition', 'offset') })) }),
        ),
      },
      run: async ({ view }, { user }) => ({ json: { skipped: await skipStoppedCalls(services, user, view) } }),
    }),
    operation({
      id: 'discardDeadLetters',
      route: 'POST /v1/views/:view/dead-letters/discard',
      summary:
        'Discards all skipped events, and so ends a halt that they have caused; rows that a derived view leaves out remain listed',
      description:
        'After a halt, the events that fail between the halt and the discard are dropped too. ' +
        'A discarded event stays in the log, so a later version that reads the log meets it again.',
      answers: { 200: answerForAll('discards', 'discards them') },
      run: async ({ view }, { user }) => {
        user.allowAll('admin', view);
        const discards = await discardAll(services, { user, view });
        return { json: { discards, ...(await leftOf(user, view)) } };
      },
    }),
    operation({
      id: 'discardDeadLetter',
      route: 'POST /v1/views/:view/dead-letters/:position/discard',
      summary: 'Discards one skipped event; its record stays in the log',
      answers: {
        200: json('The offset at which every node discards it', object(integers('partition', 'offset')), dataHeaders),
      },
      run: async ({ view, position }, { user }) => {
        user.allowAll('admin', view);
        const write = await discardOne(services, { user, view }, positionOf(position, 'position'));
        return { json: { partition: write.partition, offset: write.offset }, reflects: write };
      },
    }),
  ];
};
