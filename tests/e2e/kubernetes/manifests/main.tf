terraform {
  required_providers {
    kubernetes = { source = "example.com/hashicorp/kubernetes" }
  }
}

variable "size" { type = number }

provider "kubernetes" {}

resource "kubernetes_manifest" "definition" {
  manifest = {
    apiVersion = "apiextensions.k8s.io/v1"
    kind       = "CustomResourceDefinition"
    metadata   = { name = "stores.example.com" }
    spec = {
      group = "example.com"
      scope = "Namespaced"
      names = { kind = "Store", plural = "stores", shortNames = ["store${var.size}"] }
      versions = [{
        name    = "v1"
        served  = true
        storage = true
        schema = { openAPIV3Schema = { type = "object", properties = {
          spec = { type = "object", properties = { size = { type = "integer" } } }
        } } }
      }]
    }
  }
}

resource "kubernetes_manifest" "store" {
  depends_on = [kubernetes_manifest.definition]
  manifest = {
    apiVersion = "example.com/v1"
    kind       = "Store"
    metadata   = { name = "main", namespace = "default" }
    spec       = { size = var.size }
  }
}

resource "kubernetes_manifest" "set" {
  manifest = {
    apiVersion = "apps/v1"
    kind       = "StatefulSet"
    metadata   = { name = "untyped", namespace = "default" }
    spec = {
      replicas    = var.size
      serviceName = "untyped"
      selector    = { matchLabels = { app = "untyped" } }
      template = {
        metadata = { labels = { app = "untyped" } }
        spec = { containers = [{
          name          = "main"
          image         = "pause"
          resources     = { requests = { cpu = "10m" } }
          livenessProbe = { tcpSocket = { port = 80 }, initialDelaySeconds = 3600 }
        }] }
      }
    }
  }
}

resource "kubernetes_stateful_set_v1" "set" {
  metadata { name = "typed" }
  spec {
    replicas     = var.size
    service_name = "typed"
    selector { match_labels = { app = "typed" } }
    template {
      metadata { labels = { app = "typed" } }
      spec {
        container {
          name  = "main"
          image = "pause"
        }
      }
    }
  }
}
