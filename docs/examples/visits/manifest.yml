applications:
- name: visits
  databases: [visits-db]
