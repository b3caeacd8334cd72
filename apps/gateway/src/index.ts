export {
  COMMAND_LOG,
  GatewayModule,
  VIEW_QUERY,
  limitsOf,
  type GatewayModuleOptions,
  type PortSource,
} from './gateway.module.js';
export { SYSTEM_USER } from './access/user.js';
export { Doors } from './doors.js';
export { DEFAULT_LIMITS, type GatewayLimits, type GatewayTime } from './service/gateway-options.js';
export { GatewayServices, type GatewayParts } from './gateway-services.js';
export { serveGateway } from './native/native-service.js';
export { RoutingViewQuery, type RoutingViewQueryOptions } from './cluster-views/routing-view-query.js';
export { KafkaOutlets } from './outlet/kafka-outlets.js';
