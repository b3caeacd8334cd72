// The compiler must name the inferred type of each of these exports.
import type { TidelineClient } from 'tideline';
import { OnRecord } from 'tideline/nest';
import { ages, failures, logins, users } from '../declarations.js';

export const OnFailure = () => OnRecord(logins, { group: 'alarms', types: ['failed'] });

export const results = async (client: TidelineClient) => ({
  events: client.topic(logins).tail(),
  values: client.topic(users).tail(),
  appended: { ...(await client.topic(logins).append({ type: 'ended', value: {} }))[0] },
  updated: { ...(await client.topic(users).update('ann', () => ({ name: 'Ann', age: 30 }))) },
  decided: client.view(failures).decide('ann', () => ({ type: 'ended', value: {} })),
  users: (await client.view(ages).get('Ann'))?.users.toFixed(),
  changes: client.view(ages).watch(),
  page: { ...(await client.view(ages).page()) },
  entry: { ...(await client.get('default', 'k')) },
  record: { ...(await client.fetch('default', { from: 0 })).records[0] },
  topic: { ...(await client.createTopic('t')) },
  cluster: { ...(await client.describe()) },
  view: { ...(await client.views())[0] },
});

export const misfit = (client: TidelineClient) =>
  // @ts-expect-error The value does not fit the declaration.
  client.topic(users).set('ann', { name: 5, age: 30 });
