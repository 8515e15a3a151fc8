import './services.css';
import type { JSX } from 'preact';
import { useRoute } from '../../lib/router';
import { ServiceList } from './ServiceList';
import { ServicePage } from './ServicePage';

export default function Services(): JSX.Element {
  const { ns = 'public', group = 'DEFAULT_GROUP', name } = useRoute().params;
  if (!name || !ns || !group) return <ServiceList />;
  return <ServicePage key={`${ns} ${group} ${name}`} id={{ namespaceId: ns, groupName: group, serviceName: name }} />;
}
