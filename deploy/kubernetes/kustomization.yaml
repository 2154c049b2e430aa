# kubectl apply -k deploy/kubernetes; README.md says what to prepare.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [cairn.yaml]
# images: [{name: cairn, newName: registry.example.com/cairn, newTag: "1"}]
