# A webhook that labels config maps, and refuses the one named "bad". The secret `tls` has its certificate.
{apiVersion: v1, kind: Service, metadata: {name: hook}, spec: {selector: {app: hook}, ports: [{port: 443, targetPort: 8443}]}}
---
apiVersion: v1
kind: Pod
metadata: {name: hook, labels: {app: hook}}
spec:
  terminationGracePeriodSeconds: 1
  volumes: [{name: tls, secret: {secretName: tls}}]
  containers:
    - name: main
      image: python
      volumeMounts: [{name: tls, mountPath: /tls}]
      readinessProbe: {tcpSocket: {port: 8443}, periodSeconds: 1, timeoutSeconds: 20}
      command:
        - /usr/bin/python3
        - -c
        - |
          import base64, http.server, json, ssl

          class Hook(http.server.BaseHTTPRequestHandler):
              def do_POST(self):
                  review = json.loads(self.rfile.read(int(self.headers["content-length"])))
                  request = review.pop("request")
                  patch = [{"op": "add", "path": "/metadata/labels", "value": {"seen": "yes"}}]
                  review["response"] = {
                      "uid": request["uid"], "allowed": request["name"] != "bad", "status": {"message": "not today"},
                      "patchType": "JSONPatch", "patch": base64.b64encode(json.dumps(patch).encode()).decode(),
                  }
                  self.send_response(200)
                  self.send_header("content-length", len(json.dumps(review)))
                  self.end_headers()
                  self.wfile.write(json.dumps(review).encode())

          server, tls = http.server.HTTPServer(("", 8443), Hook), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
          tls.load_cert_chain("/tls/tls.crt", "/tls/tls.key")
          server.socket = tls.wrap_socket(server.socket, server_side=True)
          server.serve_forever()
