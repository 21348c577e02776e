names = ['template']
