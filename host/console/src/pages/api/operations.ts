import { request } from '../../api/client';
import { compare } from '../../ui/useRowOrder';

export const DOCUMENT = '/v3/admin/muster/openapi.json';

interface Parameter {
  name: string;
  required?: boolean;
  description?: string;
}

export interface Operation {
  id: string;
  method: string;
  path: string;
  summary?: string;
  description?: string;
  parameters: Parameter[];
}

interface FormSchema {
  required?: string[];
  properties?: Record<string, { description?: string }>;
}

/** The parts of OpenAPI that the page shows. */
interface Described extends Pick<Operation, 'summary' | 'description'> {
  parameters?: (Parameter | { $ref: string })[];
  requestBody?: { content: Record<string, { schema?: FormSchema }> };
}

interface OpenApi {
  paths: Record<string, Record<string, Described>>;
  components: { parameters: Record<string, Parameter> };
}

function parameters({ parameters = [], requestBody }: Described, document: OpenApi): Parameter[] {
  const form = Object.values(requestBody?.content ?? {})[0]?.schema;
  return [
    ...parameters.flatMap((one) =>
      '$ref' in one ? (document.components.parameters[one.$ref.split('/').pop() ?? ''] ?? []) : one,
    ),
    ...Object.entries(form?.properties ?? {}).map(([name, { description }]) => ({
      name,
      description,
      required: form?.required?.includes(name),
    })),
  ];
}

export async function loadOperations(): Promise<Operation[]> {
  const document: OpenApi = await (await request('get', DOCUMENT, {})).json();
  return Object.entries(document.paths)
    .sort(([a], [b]) => compare(a, b))
    .flatMap(([path, methods]) =>
      Object.entries(methods).map(([name, operation]) => {
        const method = name.toUpperCase();
        return { ...operation, id: `${method} ${path}`, method, path, parameters: parameters(operation, document) };
      }),
    );
}
