```yaml
cluster: shop
```
