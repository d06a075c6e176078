# Three supers. Create the namespace and the Secret `pingward-keys` first; see host/docs/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - pingward.yaml
images:
  - name: pingward
    # The image in your registry.
    newName: pingward
