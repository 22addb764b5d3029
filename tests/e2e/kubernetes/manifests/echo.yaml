# Responds with the request that it has got, on port 8080 and with TLS on port 8443.
apiVersion: v1
kind: Pod
metadata: {name: echo, labels: {app: echo}}
spec:
  terminationGracePeriodSeconds: 1
  volumes: [{name: tls, secret: {secretName: tls}}]
  containers:
  - name: main
    image: python
    ports: [{containerPort: 8080}]
    readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1, timeoutSeconds: 20}
    volumeMounts: [{name: tls, mountPath: /tls}]
    command:
    - python3
    - -c
    - |
      import http.server, socketserver, ssl, threading
      class Echo(http.server.BaseHTTPRequestHandler):
          def do_GET(self):
              if self.headers["Upgrade"]:
                  self.wfile.write(b"HTTP/1.1 101 Switching\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n")
                  self.wfile.write(self.rfile.readline().upper())
                  return
              body = f"{self.command} {self.path} {self.headers['Authorization']}".encode()
              body *= 100000 if self.path == "/large" else 1
              self.send_response(200)
              self.send_header("Content-Length", len(body) + (self.path == "/broken"))
              self.end_headers()
              self.wfile.write(body)
          do_DELETE = do_GET
      secure = socketserver.ThreadingTCPServer(("", 8443), Echo)
      tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
      tls.load_cert_chain("/tls/tls.crt", "/tls/tls.key")
      secure.socket = tls.wrap_socket(secure.socket, server_side=True)
      threading.Thread(target=secure.serve_forever).start()
      socketserver.ThreadingTCPServer(("", 8080), Echo).serve_forever()
---
apiVersion: v1
kind: Service
metadata: {name: echo}
spec:
  selector: {app: echo}
  ports: [{name: web, port: 80, targetPort: 8080}, {name: secure, port: 443, targetPort: 8443}]
