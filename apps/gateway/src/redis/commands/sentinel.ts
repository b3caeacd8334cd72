import { result } from '#wire';
import type { Reply } from '#redis';
import type { RedisSession } from '../redis-session.js';
import { answer, command, fields, list, text, type CommandRows, type PlanOf } from './command.js';
import { subcommands } from './subcommands.js';

/** The description of a master. Its flags tell clients that the node is a master, and that it is up. */
const describeMaster = (name: string, session: RedisSession): Reply => {
  const { host, port } = session.server.sentinel.addressFor(session);
  return fields({
    name: text(name),
    ip: text(host),
    port: text(String(port)),
    flags: text('master'),
    'role-reported': text('master'),
    'num-slaves': text(String(session.server.sentinel.replicas.length)),
    'num-other-sentinels': text('0'),
    quorum: text('1'),
  });
};

const replicas: PlanOf = ([name], session) => {
  const { sentinel: own } = session.server;
  own.remember(name.toString());
  const master = own.addressFor(session);
  const described = own.replicas.map(({ host, port }) =>
    fields({
      name: text(`${host}:${port}`),
      ip: text(host),
      port: text(String(port)),
      flags: text('slave'),
      'role-reported': text('slave'),
      'master-link-status': text('ok'),
      'master-host': text(master.host),
      'master-port': text(String(master.port)),
    }),
  );
  return answer(list(described));
};

/** Other nodes are not listed as sentinels, because each of them names another master. */
const noSentinels: PlanOf = ([name], { server }) => {
  server.sentinel.remember(name.toString());
  return answer(result.list([]));
};

export const sentinel: CommandRows = {
  role: command('server', '', () => answer(list([text('master'), result.integer(0), list([])]))),
  sentinel: subcommands('server', {
    'get-master-addr-by-name': [
      'name',
      ([name], session) => {
        const { sentinel: own } = session.server;
        own.remember(name.toString());
        const { host, port } = own.addressFor(session);
        return answer(list([text(host), text(String(port))]));
      },
    ],
    master: ['name', ([name], session) => answer(describeMaster(name.toString(), session))],
    masters: [
      '',
      (_args, session) => answer(list([...session.server.sentinel.names].map((name) => describeMaster(name, session)))),
    ],
    replicas: ['name', replicas],
    slaves: ['name', replicas],
    sentinels: ['name', noSentinels],
  }),
};
