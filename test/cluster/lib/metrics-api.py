"""metrics-api.py HOST PORT CERTIFICATE KEY

Serves the pod metrics of `metrics.k8s.io` from the statistics of the kubelets. It replaces
metrics-server, which takes long to build, for `kubectl top pods` and for autoscalers.
"""
import http.server, json, ssl, subprocess, sys, urllib.parse

ROOT = '/apis/metrics.k8s.io/v1beta1'
RESOURCES = {'kind': 'APIResourceList', 'apiVersion': 'v1', 'groupVersion': 'metrics.k8s.io/v1beta1', 'resources': [
    {'name': 'pods', 'singularName': '', 'namespaced': True, 'kind': 'PodMetrics', 'verbs': ['list']}]}


def get(path):
    return json.loads(subprocess.check_output(['kubectl', 'get', '--raw', path]))


def pod_metrics(namespace, selector):
    pods = get(f'/api/v1/namespaces/{namespace}/pods?' + urllib.parse.urlencode({'labelSelector': selector}))['items']
    labels = {pod['metadata']['uid']: pod['metadata'].get('labels', {}) for pod in pods}
    for node in {pod['spec'].get('nodeName') for pod in pods} - {None}:
        for stats in get(f'/api/v1/nodes/{node}/proxy/stats/summary')['pods']:
            reference = stats['podRef']
            containers = [c for c in stats.get('containers') or [] if 'usageNanoCores' in c.get('cpu', {})]
            if reference['uid'] not in labels or not containers: continue
            yield {'metadata': {'name': reference['name'], 'namespace': namespace, 'labels': labels[reference['uid']]},
                   'timestamp': containers[0]['cpu']['time'], 'window': '10s',
                   'containers': [{'name': c['name'], 'usage': {'cpu': f"{c['cpu']['usageNanoCores']}n",
                                   'memory': str(c['memory'].get('workingSetBytes', 0))}} for c in containers]}


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        url = urllib.parse.urlsplit(self.path)
        parts = url.path.removeprefix(ROOT).split('/')
        if url.path == ROOT: body = RESOURCES
        elif len(parts) == 4 and parts[3] == 'pods':
            items = pod_metrics(parts[2], dict(urllib.parse.parse_qsl(url.query)).get('labelSelector', ''))
            body = {'kind': 'PodMetricsList', 'apiVersion': 'metrics.k8s.io/v1beta1', 'metadata': {},
                    'items': list(items)}
        else: return self.send_error(404)
        self.send_response(200)
        self.send_header('Content-Type', 'application/json')
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


server = http.server.ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler)
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(*sys.argv[3:5])
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
