# DNS names of the members. Fenced pods must stay resolvable so that they can rejoin.
apiVersion: v1
kind: Service
metadata:
  name: erlmcp-prod
  labels:
    app: erlmcp
spec:
  clusterIP: None
  ipFamilyPolicy: PreferDualStack
  publishNotReadyAddresses: true
  selector:
    app: erlmcp
  ports:
    - name: epmd
      port: 4369
    - name: distribution
      port: 9100
---
# Client endpoint, http://erlmcp.erlmcp-prod:8080/mcp. Routes to any ready member.
apiVersion: v1
kind: Service
metadata:
  name: erlmcp
  labels:
    app: erlmcp
spec:
  ipFamilyPolicy: PreferDualStack
  selector:
    app: erlmcp
  ports:
    - name: http
      port: 8080
      targetPort: http
