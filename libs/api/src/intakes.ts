import { Type } from 'typebox';
import { array, boolean, described, integer, integers, object, orNull, string, type JsonOf } from './schema-parts.js';

/** The state of a topic in its intake. */
export const Followed = object({
  kind: Type.Enum(['table', 'outbox', 'messages', 'topic']),
  origin: described(string, "The table, the prefix of the messages, or Kafka's topic"),
  state: described(
    Type.Enum(['following', 'waiting', 'copying', 'stopped']),
    'waiting: the topic waits for its source, or is to be copied after another one',
  ),
  rowsCopied: described(integer, 'Rows that the present copy has read'),
  rowsEstimate: described(orNull(integer), "The source's estimate of all rows"),
  hasGap: described(boolean, 'Events may have been lost, and nobody has accepted that yet'),
});
export type Followed = JsonOf<typeof Followed>;

export const Intake = described(
  object({
    node: integer,
    source: described(string, 'The kind of source, as the `intake` of its topics names it'),
    label: described(string, 'Where the source is, without a secret'),
    state: Type.Enum(['starting', 'following', 'stopped']),
    lagMs: described(orNull(integer), 'Time since the intake last had all changes of the source'),
    lagBytes: described(orNull(integer), "Bytes of the source's log that the intake has not appended"),
    retainedBytes: described(orNull(integer), 'Bytes that the source keeps on its disk for the intake'),
    topics: array(object({ name: string, ...Followed.properties })),
  }),
  'The report of the node that runs the intake. Its figures are null until the source has answered',
);
export type Intake = JsonOf<typeof Intake>;

/** The topics whose intake a request has changed. */
export const IntakeChange = object({ topics: array(string) });
export type IntakeChange = JsonOf<typeof IntakeChange>;

/** The state of a topic's `into`, or of its publication to Kafka. */
export const Outlet = object({
  topic: string,
  sink: described(string, 'The kind of system that is written, such as `postgres`'),
  target: described(string, "The table, or Kafka's topic"),
  state: described(
    Type.Enum(['following', 'filling', 'stopped']),
    'filling: all entries are being compared with the table',
  ),
  lagMs: described(integer, 'Age of the oldest change that the table lacks, in whole seconds'),
});
export type Outlet = JsonOf<typeof Outlet>;

/** The reasons of the gaps that an outlet to Kafka may now pass. */
export const AcceptedGaps = object({ gaps: array(string) });
export type AcceptedGaps = JsonOf<typeof AcceptedGaps>;

export const SkippedRecords = object({
  count: integer,
  records: described(
    array(object({ ...integers('partition', 'offset'), reason: string })),
    "The records that Kafka has refused, by their places in Tideline's topic",
  ),
});
export type SkippedRecords = JsonOf<typeof SkippedRecords>;

export type SkippedRecord = SkippedRecords['records'][number];
