import { Type } from 'typebox';
import type { RecordsCheck, TopicSchemas } from '#api';
import { isTidelineError } from '#kernel';
import { checkWrite, misfitsOfValue, withinSchemas, type Misfit } from '#views';
import { array, boolean, constraints, integer, json, object, orNull, string } from '../json/answer-schemas.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { describedConstraints } from '../service/described-constraints.js';
import { jsonSchemasOf } from '../service/json-schemas.js';
import { EXCEPTIONS } from '../service/writes/admission.js';
import { operation } from './operation.js';

/** The most complaints of a validator that a check returns. */
const ISSUES_MAX = 20;

/** Operations that describe the schemas of declared topics, and try records against them. */
export const schemaOperations = ({ declared, topics, admission }: ProtocolServices) => [
  operation({
    id: 'getTopicSchemas',
    route: 'GET /v1/topics/:topic/schemas',
    summary: "Returns the schemas of a declared topic's values or events, and its constraints, as this node has them",
    answers: {
      200: json(
        'The schemas; none for a topic that is not declared',
        object({
          schemas: array(
            object({
              type: { ...orNull(string), description: 'The type of the event; null in a topic of values' },
              jsonSchema: {
                ...orNull(Type.Object({}, { additionalProperties: true })),
                description: 'JSON Schema draft 7, without checks that are code; null if the validator gives none',
              },
            }),
          ),
          constraints,
        }),
      ),
    },
    run: async ({ topic }, { user }) => {
      user.know(topic);
      await topics.topic(topic);
      const schemas = jsonSchemasOf(declared.byName.get(topic));
      const described = describedConstraints(declared.constrained.get(topic), user);
      return { json: { schemas, constraints: described } satisfies TopicSchemas };
    },
  }),
  operation({
    id: 'checkRecords',
    route: 'POST /v1/topics/:topic/records/check',
    summary: "Checks records against a declared topic's schemas, also with check: 'client', and appends nothing",
    takes: ['records'],
    answers: {
      200: json(
        'Whether the topic is declared, and the first record that does not fit',
        object({
          checked: boolean,
          misfit: orNull(
            object({
              index: integer,
              field: orNull(string),
              detail: string,
              issues: {
                ...array(object({ field: orNull(string), problem: string })),
                description: `The validator's first ${ISSUES_MAX} complaints about the value`,
              },
            }),
          ),
        }),
      ),
    },
    run: async ({ topic, records }, { user }) => {
      user.allowSome('write', topic);
      admission.allow(user, topic, records, EXCEPTIONS.trial);
      await topics.topic(topic);
      const found = declared.byName.get(topic);
      if (found === undefined) return { json: { checked: false, misfit: null } satisfies RecordsCheck };
      for (const [index, record] of records.entries()) {
        try {
          withinSchemas(found, record, () => checkWrite(found, record));
        } catch (error) {
          if (!isTidelineError(error, 'invalid-value')) throw error;
          const { type = null, value } = record;
          const listed = (): Misfit[] => misfitsOfValue(found, type, Buffer.from(value!), ISSUES_MAX);
          const issues = value && error.details['isStopped'] !== true ? withinSchemas(found, record, listed) : [];
          const misfit = { index, field: error.details['field'] as string | null, detail: error.message, issues };
          return { json: { checked: true, misfit } satisfies RecordsCheck };
        }
      }
      return { json: { checked: true, misfit: null } satisfies RecordsCheck };
    },
  }),
];
