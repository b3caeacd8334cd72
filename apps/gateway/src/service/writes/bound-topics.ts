import { TidelineError } from '#kernel';

/** Only its intake changes a bound topic. Deletions of records and Kafka's transactions ask this too, since they pass no admission. @throws TidelineError `method-not-allowed` */
export const checkUnbound = (name: string, intake: string | undefined): void => {
  if (intake !== undefined)
    throw new TidelineError('method-not-allowed', `topic ${name} follows PostgreSQL and takes no writes: write there`, {
      details: { topic: name, intake },
    });
};
