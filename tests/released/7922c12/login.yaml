apiVersion: v1
kind: Secret
metadata: {name: login}
stringData: {PASSWORD: opensesame}
