import { AcceptedGaps, IntakeChange, SkippedRecords } from '#api';
import { json } from '../json/answer-schemas.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { operation } from './operation.js';

const changed = (description: string) => ({ 200: json(description, IntakeChange) });

const REMOVAL =
  'It needs the right `admin` on the whole cluster. A topic keeps its entries, takes writes, and is not bound again. ' +
  'With the last topic of PostgreSQL, its slot is dropped, and so is a publication that the role owns.';

/** Operations that change what an intake follows, or let an outlet go on. `GET /v1/cluster` and the topics' descriptions show its state. */
export const intakeOperations = ({ intakes, outletStates }: ProtocolServices) => [
  operation({
    id: 'acceptGap',
    route: 'POST /v1/topics/:topic/intake/accept-gap',
    summary: 'Accepts that a followed topic may lack events, which ends the problem `intake-gap`',
    description: 'A topic that follows Kafka then goes on after the gap. It needs the right `admin` on the topic.',
    answers: changed('The topic, if it had a gap'),
    run: async ({ topic }, { user }) => ({
      json: { topics: await intakes.acceptGap(user, topic) } satisfies IntakeChange,
    }),
  }),
  operation({
    id: 'acceptOutletGap',
    route: 'POST /v1/topics/:topic/outlet/accept-gap',
    summary: 'Lets a topic that is published to Kafka go on after the gaps that `outlet-stopped` reports',
    description:
      'If Kafka refuses a record, the outlet skips all refused records that the topic has by now. ' +
      'The call also ends `outlet-skipped`, `outlet-retention` and `outlet-other-writer`. It needs the right `admin` on the topic.',
    answers: { 200: json('The reasons of the accepted gaps', AcceptedGaps) },
    run: async ({ topic }, { user }) => ({
      json: { gaps: await outletStates.acceptGaps(user, topic) } satisfies AcceptedGaps,
    }),
  }),
  operation({
    id: 'listOutletSkipped',
    route: 'GET /v1/topics/:topic/outlet/skipped',
    summary: 'Lists the records of a published topic that Kafka has refused and the outlet has skipped',
    description: 'A record is listed some seconds after it was skipped. It needs the right `read` on the topic.',
    answers: {
      200: json('The number of all skipped records, and the latest 100', SkippedRecords),
    },
    run: async ({ topic }, { user }) => ({ json: await outletStates.skipped(user, topic) }),
  }),
  operation({
    id: 'unbindTopic',
    route: 'DELETE /v1/topics/:topic/intake',
    summary: 'Makes a followed topic an ordinary one',
    description: REMOVAL,
    answers: changed('The topic'),
    run: async ({ topic }, { user }) => ({
      json: { topics: await intakes.remove(user, topic) } satisfies IntakeChange,
    }),
  }),
  operation({
    id: 'removeIntake',
    route: 'DELETE /v1/cluster/intake',
    summary: 'Makes all followed topics ordinary ones',
    description: REMOVAL,
    answers: changed('The topics that were bound'),
    run: async (_asked, { user }) => ({ json: { topics: await intakes.remove(user, null) } satisfies IntakeChange }),
  }),
];
