import type { TransactionScope } from '#client';
import { randomBelow } from '#kernel';
import type { Application } from '../application.js';
import { centsOf, type Event, type Model } from '../model.js';
import { rowsOf, type Part, type Rows } from '../part.js';
import { FAILURES } from './billing.js';

/** There are so few that the tellers' transfers often conflict. */
const ACCOUNTS = Array.from({ length: 6 }, (_, i) => `account-${i}`);
const TELLERS = ['teller-0', 'teller-1'];
/** An audit conflicts with every transfer, and the tellers wait while it runs again. */
const AUDIT_EVERY_TURNS = 5;

/** `customer` pays the cents to `payee`. */
interface Transfer extends Event {
  readonly payee: string;
}

const numberIn = async (tx: TransactionScope, topic: string, key: string): Promise<number> =>
  Number((await tx.get(topic, key))?.text() ?? 0);

/** A call that is repeated after an unknown outcome finds out from the teller's last transfer whether it has taken effect. */
const transfer = (app: Application, teller: string, event: Transfer, isRepeated: boolean): Promise<void> =>
  app.client.transaction(async (tx) => {
    if (isRepeated && (await tx.get('transfers', teller))?.json<Transfer>().n === event.n) return;
    const [from, to] = await Promise.all([event.customer, event.payee].map((key) => numberIn(tx, 'accounts', key)));
    tx.set('accounts', event.customer, String(from - event.cents));
    tx.set('accounts', event.payee, String(to + event.cents));
    tx.append('transfers', { key: teller, value: JSON.stringify(event) });
  });

const serve = async (app: Application, teller: string): Promise<void> => {
  const { model, rng } = app;
  while (await app.nextTurn()) {
    const from = randomBelow(rng, ACCOUNTS.length);
    const event = {
      n: model.eventsOf('transfers', teller).length + 1,
      customer: ACCOUNTS[from],
      payee: ACCOUNTS[(from + 1 + randomBelow(rng, ACCOUNTS.length - 1)) % ACCOUNTS.length],
      cents: 1 + randomBelow(rng, 999),
    };
    await app.write('transfers', teller, event, ({ isRepeated }) => transfer(app, teller, event, isRepeated));
  }
};

const audit = async (app: Application): Promise<void> => {
  for (let turn = 0; await app.nextTurn(); turn++) {
    if (turn % AUDIT_EVERY_TURNS !== 0) continue;
    const balances = await app.call('read of accounts', () =>
      app.client.transaction((tx) => Promise.all(ACCOUNTS.map((key) => numberIn(tx, 'accounts', key)))),
    );
    if (balances !== null && balances.reduce((sum, each) => sum + each) !== 0)
      app.journal.problem(`the balances ${balances.join(', ')} do not add up to 0`);
  }
};

const sumUp = (app: Application): Promise<void> => {
  const reading = app.reading('the group with transactions', 'transfers', { isGroup: true });
  const options = { group: 'turnover', signal: app.signal, ...FAILURES };
  return app.client.consume('transfers', options, (record, { transaction }) => {
    reading.note(record);
    const { customer, cents } = JSON.parse(String(record.value)) as Transfer;
    return app.report('write to turnover', () =>
      transaction((tx) => void tx.command('turnover', customer, 'incrby', [cents])),
    );
  });
};

const balancesOf = (model: Model): Rows => {
  const balances = new Map<string, number>();
  for (const { customer, payee, cents } of [...model.keysOf('transfers').values()].flat() as Transfer[]) {
    balances.set(customer, (balances.get(customer) ?? 0) - cents);
    balances.set(payee, (balances.get(payee) ?? 0) + cents);
  }
  return balances;
};

/** Transfers across partitions and topics, an auditor who reads all balances in a transaction, and a group that counts each transfer once. */
export const bank: Part = {
  topics: ['accounts --partitions 2', 'transfers --partitions 2', 'turnover --partitions 2'],
  write: (app) => Promise.all([audit(app), ...TELLERS.map((teller) => serve(app, teller))]),
  follow: (app) => Promise.all([app.tail('transfers'), sumUp(app)]),
  expected: (model) => ({ accounts: balancesOf(model), turnover: rowsOf(model.byCustomer('transfers'), centsOf) }),
};
