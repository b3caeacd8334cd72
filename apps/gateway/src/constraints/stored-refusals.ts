import { TidelineError, isTidelineError, isViolation } from '#kernel';
import { InvalidRecords, errorsOfRecords } from '#views';
import type { RoundTerms } from '../transactions/transaction-request.js';

type Refusal = NonNullable<RoundTerms['refusal']>;

const errorOf = ({ code, message, details }: Refusal): TidelineError =>
  new TidelineError(code as TidelineError['code'], message, {
    details: JSON.parse(details) as TidelineError['details'],
  });

const withoutKeys = (error: TidelineError): TidelineError => {
  const listed = new InvalidRecords();
  for (const [index, each] of errorsOfRecords(error)) listed.add(index, withoutKeys(each));
  const { topic, field, onDelete } = error.details;
  const place = typeof topic === 'string' ? ` of topic ${topic}, field ${String(field)}` : '';
  const message = `an earlier attempt of this request was refused by a constraint${place}`;
  return listed.error ?? new TidelineError(error.code, message, { details: { topic, key: null, field, onDelete } });
};

const refusalOf = ({ code, message, details }: TidelineError): Refusal => ({
  code,
  message,
  details: JSON.stringify(details),
});

/**
 * Runs a round for an attempt, and keeps the keys in its refusal from the coordinator. The coordinator stores a refusal in the topic of the
 * groups, for a repeat of the request, and no erasure reaches that topic. The caller gets the whole error if the coordinator confirms the
 * refusal. Only a repeat that no longer breaks the same constraint gets the error without keys.
 */
export const withKeylessRefusal = async <Attempt extends RoundTerms, Outcome>(
  attempt: Attempt,
  run: (attempt: Attempt) => Promise<Outcome>,
): Promise<Outcome> => {
  const whole = attempt.refusal && errorOf(attempt.refusal);
  if (whole === undefined || !isViolation(whole.code)) return await run(attempt);
  const refusal = refusalOf(withoutKeys(whole));
  try {
    return await run({ ...attempt, refusal });
  } catch (error) {
    const isConfirmed = isTidelineError(error, whole.code) && refusalOf(error).details === refusal.details;
    throw isConfirmed ? whole : error;
  }
};
