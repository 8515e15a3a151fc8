import './services.css';
import type { JSX } from 'preact';
import { useRoute } from '../../lib/router';
import { AddressPage } from './address/AddressPage';
import { BindingsPage } from './bindings/BindingsPage';
import { ServiceList } from './ServiceList';
import { ServicePage } from './ServicePage';

export default function Services(): JSX.Element {
  const { path, params } = useRoute();
  const { ns = 'public', group = 'DEFAULT_GROUP', name, ip } = params;
  if (path === 'services/bindings') return <BindingsPage />;
  if (ip) return <AddressPage key={ip} ip={ip} />;
  if (!name || !ns || !group) return <ServiceList />;
  return <ServicePage key={`${ns} ${group} ${name}`} id={{ namespaceId: ns, groupName: group, serviceName: name }} />;
}
