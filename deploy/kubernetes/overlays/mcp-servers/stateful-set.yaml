apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: erlmcp
spec:
  template:
    spec:
      containers:
        - name: erlmcp
          # Upstream processes may use 60% of the limit, so request all of it.
          resources:
            requests:
              memory: 2Gi
            limits:
              memory: 2Gi
          env:
            - name: ERLMCP_MCP_SERVERS_FILE
              value: /etc/erlmcp/mcp.json
          # The optional secret supplies values for ${NAME} references in mcp.json.
          envFrom:
            - configMapRef:
                name: erlmcp-settings
            - secretRef:
                name: erlmcp-mcp-secrets
                optional: true
          volumeMounts:
            - name: mcp-servers
              mountPath: /etc/erlmcp
              readOnly: true
            - name: mcp-cache
              mountPath: /var/cache/erlmcp
      volumes:
        - name: mcp-servers
          configMap:
            name: erlmcp-mcp-servers
        # The cache is deleted with the pod, so a new pod downloads packages again.
        - name: mcp-cache
          emptyDir:
            sizeLimit: 2Gi
